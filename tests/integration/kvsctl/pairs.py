# SPDX-License-Identifier: MIT
"""Writes the same number to twenty items of one partition, again and again, in atomic batches:

    pairs.py URL TABLE

After SIGUSR1 it ends with no write in progress."""
import http.client
import json
import signal
import sys
import urllib.parse

signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
connection = http.client.HTTPConnection(urllib.parse.urlsplit(sys.argv[1]).netloc, timeout=30)
for n in range(1 << 30):
    operations = [{"op": "put", "key": f"{i * 5}-pair", "partition_key": "pairs", "value": str(n)}
                  for i in range(20)]
    connection.request("POST", f"/v1/tables/{sys.argv[2]}/batch?atomic=true", json.dumps(operations),
                       {"Content-Type": "application/json"})
    answer = connection.getresponse()
    body = answer.read()
    if answer.status != 200:
        sys.exit(f"pairs.py: {answer.status} {body[:200]!r}")
    if n == 0:
        print("writing", flush=True)
    if signal.SIGUSR1 in signal.sigpending():
        break
