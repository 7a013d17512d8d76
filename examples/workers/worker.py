"""A worker with the standard library only. It runs one try at a time. For a secure cluster, set RINGCORE_TOKEN, and
SSL_CERT_FILE to its ca.crt."""
import json, os, socket, sys, threading, time
from concurrent.futures import ThreadPoolExecutor, wait
from http.client import HTTPException
from urllib.error import HTTPError
from urllib.request import Request, urlopen


def post(url, body, timeout):
    """Returns the answer, or None if the request should be repeated. Raises ValueError if it is refused."""
    headers = {"Content-Type": "application/json", "Authorization": "Bearer " + os.environ.get("RINGCORE_TOKEN", "")}
    try:
        with urlopen(Request(url, json.dumps(body, allow_nan=False).encode(), headers), timeout=timeout) as reply:
            return json.loads(reply.read() or "{}")
    except (OSError, HTTPException) as error:
        if isinstance(error, HTTPError) and error.code < 500:
            raise ValueError(f"{error}: {error.read().decode()}") from None
        print(url, error, file=sys.stderr)
        time.sleep(0.5)


def run(url, attempt, function, lease_end):
    """Runs a try on a thread, and reports on it every 2 s until the cluster has its outcome."""
    cancelled, report = threading.Event(), {"handle": attempt["handle"]}
    with ThreadPoolExecutor(1) as pool:
        call = pool.submit(function, attempt["args"], cancelled)
        while True:
            ended = "result" in report or "error" in report
            if not ended and wait([call], timeout=2).done:
                report |= {"error": {"message": repr(call.exception())}} if call.exception() else {"result": call.result()}
            sent = time.monotonic()
            try:
                answer = post(url + "/report", report, 5) or {}
            except (ValueError, TypeError) as refusal:  # as of a result that is too large, or no JSON
                if "result" not in report:
                    cancelled.set()
                    raise
                report = {"handle": attempt["handle"], "error": {"message": str(refusal), "permanent": True}}
                continue
            if answer.get("verdict") == "run":
                lease_end = sent + answer["lease_ms"] / 1000
            elif answer or time.monotonic() > lease_end:
                cancelled.set()
            if answer.get("verdict") == "done":
                return


def serve(endpoint, service, functions):
    """A function gets its arguments, and an Event that is set when it must stop. It then raises an exception."""
    url = f"{endpoint}/v1/work/{service}"
    poll = {"worker": f"{socket.gethostname()}-{os.getpid()}", "tasks": list(functions), "free": 1, "slots": 1}
    while True:
        sent = time.monotonic()
        for attempt in (post(url + "/poll", poll, 20) or {}).get("tries", []):
            run(url, attempt, functions[attempt["task"]], sent + attempt["lease_ms"] / 1000)


if __name__ == "__main__":
    serve(sys.argv[1], "reports", {"count-words": lambda text, cancelled: len(text.split())})
