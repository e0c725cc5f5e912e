# SPDX-License-Identifier: MIT
"""What the status advises while some servers run the last release."""
from asking import healthy, suggestion
from harness import LAST_RELEASE, SmallCluster, release, until


def test_a_new_plugin_waits_for_the_upgrade(source, build):
    def is_led_by_a():
        a.ctl("quorum", "transfer", "a")
        return "finish the upgrade" in suggestion(a, "plugins_differ")["advice"]

    with SmallCluster(3, version=release(LAST_RELEASE)) as c:
        a = c.servers[0]
        a.stop()
        c.source, a.build = str(source), str(build)
        a.start("plugins.procedure.transfer={}")
        healthy(a)
        until("the advice warns of the older servers", is_led_by_a)
