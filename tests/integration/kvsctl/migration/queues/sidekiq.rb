# SPDX-License-Identifier: MIT
# The job of ../queues.py. Run by ruby, it adds jobs until the file `stop` exists; by sidekiq, it does them.
require "sidekiq"

class Note
  include Sidekiq::Worker

  def perform(name)
    if name.end_with?("-5") && !File.exist?("hurry")
      File.write("begun", "#{name}\n", mode: "a")
      sleep
    end
    sleep 0.2 unless File.exist?("hurry")
    File.write("done", "#{name}\n", mode: "a")
  end
end

if __FILE__ == $PROGRAM_NAME
  (0..).each do |n|
    break if File.exist?("stop")

    name = "sidekiq-#{ARGV[0]}-#{n}"
    n % 10 == 9 ? Note.perform_in(12, name) : Note.perform_async(name)
    File.write("added", "#{name}\n", mode: "a")
    sleep 0.003
  end
end
