# SPDX-License-Identifier: MIT
"""Sessions in Flask: python -m flask --app sessions run

Each write gives the session another 30 minutes. `update` counts concurrent requests
correctly, and does not bring back a session that has just ended."""

from __future__ import annotations

import secrets
from typing import Any

import flask
import kvs

app = flask.Flask(__name__)
client = kvs.connect("http://127.0.0.1:9200")
client.create_table("sessions", if_absent=True, ttl="30m")
sessions = client.table("sessions")


def session_id() -> str:
    return flask.request.cookies.get("session") or "none"


@app.get("/")
def index() -> Any:
    def visit(found: kvs.Item | None) -> Any:
        # None: not logged in, or idle for 30 minutes
        return found and {**found.value, "visits": found.value["visits"] + 1}

    session = sessions.update(session_id(), visit)
    if session is None:
        return '<form method="post" action="/login"><button>Log in</button></form>'
    return f"visit {session['visits']}"


@app.post("/login")
def login() -> Any:  # check the password here
    key = secrets.token_urlsafe()
    sessions.put(key, {"user": "ann", "visits": 0})
    response = flask.redirect("/")
    response.set_cookie("session", key, httponly=True, samesite="Lax")
    return response


@app.post("/logout")
def logout() -> Any:
    sessions.delete(session_id())
    return flask.redirect("/")
