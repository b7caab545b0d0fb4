"""Runs a statement again and again on one connection, as a connection pool does.

It reconnects only when the connection breaks, never after an error of the statement,
and has no keepalive. It prints each change as a line of JSON.
"""

import json
import os
import sys
import time

import psycopg2

address, statement = sys.argv[1:]
last = None


def report(result, server=""):
    global last
    if (result, server) != last:
        last = result, server
        print(json.dumps({"@message": result, "server": server, "at": time.strftime("%X")}), flush=True)


while True:
    try:
        connection = psycopg2.connect(host=address, user="postgres", connect_timeout=2, keepalives=0)
        connection.autocommit = True
        cursor = connection.cursor()
        cursor.execute("SHOW data_directory")  # is named after the host
        server = os.path.basename(cursor.fetchone()[0])
        report("connected", server)
        while True:
            try:
                cursor.execute(statement)
                report("succeeds", server)
            except psycopg2.errors.ReadOnlySqlTransaction:
                report("read-only", server)
            time.sleep(0.05)
    except psycopg2.Error:
        report("disconnected")
        time.sleep(0.05)
