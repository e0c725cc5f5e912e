# SPDX-License-Identifier: MIT
# shellcheck shell=bash

# pages [FILE..]: tests the dashboard in a browser with real servers. With SCREENSHOTS=FOLDER it keeps screenshots.
verb_pages() {
    install_for_tests
    build_release
    can_build_pages || exit 1
    install_missing chromium
    say "test: the dashboard in a browser"
    (cd dashboard && npm run --silent test:pages -- "$@")
}
