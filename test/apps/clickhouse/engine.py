"""Runs ClickHouse in this process, and copies the topic events into the table copied.

Usage: engine.py DIRECTORY BOOTSTRAP
Each line of standard input is a statement, and gets one line of response.
"""

import select
import sys

from chdb import ChdbError
from chdb.session import Session

directory, bootstrap = sys.argv[1:]
session = Session(directory)
session.query(
    f"create table events (n UInt64) engine = Kafka('{bootstrap}', 'events', 'clickhouse', 'CSV') "
    "settings kafka_flush_interval_ms = 500, kafka_commit_on_select = 1"
)
session.query("create table copied (n UInt64) engine = MergeTree order by n")
session.query("set stream_like_engine_allow_direct_select = 1")
while True:
    # A materialized view would do this, but chDB does not attach one to a Kafka table.
    try:
        session.query("insert into copied select n from events")
    except ChdbError as error:  # a view also logs a failed commit and continues
        print(error, file=sys.stderr)
    if not select.select([sys.stdin], [], [], 0.2)[0]:
        continue
    statement = sys.stdin.readline()
    if not statement:
        break
    print(" ".join(str(session.query(statement, "TSVRaw")).split()), flush=True)
