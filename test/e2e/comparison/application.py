"""A WSGI application whose cost is sleep, so its capacity does not depend on the processor."""

from time import sleep
from urllib.parse import parse_qs


def application(request, respond):
    request["wsgi.input"].read()
    sleep(int(parse_qs(request["QUERY_STRING"]).get("ms", ["0"])[0]) / 1000)
    # A session is valid only at the server that created it.
    session = f"session={request['gunicorn.socket'].getsockname()[1]}"
    status, headers = "200 OK", [("Content-Length", "0")]
    if request["PATH_INFO"] == "/login":
        headers.append(("Set-Cookie", session))
    if request["PATH_INFO"] == "/account" and session not in request.get("HTTP_COOKIE", ""):
        status = "401 Unauthorized"
    respond(status, headers)
    return []
