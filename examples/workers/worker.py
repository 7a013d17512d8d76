"""A worker with the standard library only. It runs one try at a time, and follows "The protocol" of docs/services/workers.md.
For a secure cluster, set RINGCORE_TOKEN, and SSL_CERT_FILE to its ca.crt."""
import json, os, queue, secrets, signal, socket, sys, threading
from http.client import HTTPException
from time import monotonic, sleep
from urllib.error import HTTPError
from urllib.request import HTTPRedirectHandler, Request, build_opener

TOKEN = os.environ.get("RINGCORE_TOKEN", "")
GRACE = 25  # seconds for which a try may go on after SIGTERM
MAX_RESULT = 1 << 20


class Invalid(Exception):
    """No node would take the request."""


class Unanswered(Exception):
    """The request should be sent again."""


class Refused(Unanswered):
    """A node has refused the token."""


class NoRedirects(HTTPRedirectHandler):
    def redirect_request(self, *_):
        return None


opener = build_opener(NoRedirects)


def post(url, body, timeout, field):
    """Returns a node's answer, which has that field."""
    headers = {"Content-Type": "application/json"} | ({"Authorization": "Bearer " + TOKEN} if TOKEN else {})
    try:
        try:
            response = opener.open(Request(url, json.dumps(body).encode(), headers), timeout=timeout)
        except HTTPError as refusal:
            response = refusal
        with response:
            status, text = response.status, response.read()
    except (OSError, HTTPException) as error:
        raise Unanswered(f"{url}: {error}") from None
    try:
        answer = dict(json.loads(text))
    except (ValueError, TypeError):
        answer = {}
    if status == 204 and field == "tries":
        return {"tries": []}
    if status == 200 and field in answer:
        return answer
    said = f"{url} has answered {status}: {response.headers.get('Location') or text[:300]!r}"
    if answer.get("reason") == "invalid_body":
        raise Invalid(said)
    from_node = str(answer.get("type")).startswith("urn:ringcore:problem:")
    raise Refused(said) if from_node and status in (401, 403) else Unanswered(said)


def refused_result(why):
    return {"error": {"message": f"the task has run, but its result was refused: {why}", "permanent": True}}


class Try:
    """The function and each report have a thread. They tell run() what has happened, and only that changes the fields."""

    def __init__(self, url, attempt, polled):
        self.url, self.attempt = url, attempt
        self.events = queue.SimpleQueue()
        self.cancelled = threading.Event()
        self.renewed, self.lease_end = polled, polled + attempt["lease_ms"] / 1000
        self.next_report = monotonic() + 2
        self.outcome = None  # once the function has returned
        self.deadline = float("inf")  # for a cancelled function to return, and then for its outcome to be stored
        self.done = False

    def run(self, function, grace_end):
        threading.Thread(target=self.call, args=[function], daemon=True).start()
        while not (self.done and self.outcome):
            now = monotonic()
            if now > min(self.deadline, grace_end() + 10):
                if not self.outcome:
                    sys.exit("a function hangs, and only the end of the process stops it")
                return print("the outcome of a try is lost", file=sys.stderr)
            if now > min(self.lease_end, grace_end()):
                self.cancel()
            if now >= self.next_report and not self.done:
                self.next_report = now + 2
                threading.Thread(target=self.report, args=[self.outcome or {}, now], daemon=True).start()
            try:
                handle, *facts = self.events.get(timeout=0.1)
            except queue.Empty:
                continue
            handle(*facts)

    def call(self, function):
        try:
            result = function(self.attempt["args"], self.cancelled)
        except BaseException as error:
            return self.events.put((self.on_return, {"error": {"message": repr(error), "interrupted": self.cancelled.is_set()}}))
        try:
            size = len(json.dumps(result, allow_nan=False))
            outcome = {"result": result} if size <= MAX_RESULT else refused_result(f"it has {size} bytes")
        except (ValueError, TypeError) as error:
            outcome = refused_result(error)
        self.events.put((self.on_return, outcome))

    def report(self, outcome, sent):
        try:
            self.events.put((self.on_answer, post(self.url, {"handle": self.attempt["handle"]} | outcome, 6, "verdict"), outcome, sent))
        except (Invalid, Unanswered) as error:
            self.events.put((self.on_failure, error, outcome))

    def cancel(self):
        if not self.cancelled.is_set() and not self.outcome:
            self.cancelled.set()
            self.deadline = monotonic() + 10

    def on_return(self, outcome):
        self.outcome, self.next_report, self.deadline = outcome, 0, monotonic() + 600

    def on_answer(self, answer, outcome, sent):
        if answer["verdict"] != "run":
            self.cancel()
        elif sent > self.renewed:
            self.renewed, self.lease_end = sent, sent + answer["lease_ms"] / 1000
        if answer["verdict"] == "done" and (outcome or not self.outcome):  # an earlier report's done says nothing of the outcome
            self.done = True

    def on_failure(self, error, outcome):
        print(error, file=sys.stderr)
        if isinstance(error, Invalid) and "result" in outcome:
            self.outcome = refused_result(error)
        self.next_report = min(self.next_report, monotonic() + 0.25)


def serve(endpoint, service, functions):
    """Runs tries until SIGTERM. A function gets its arguments, and an Event that is set when it must stop. It then raises an
    exception."""
    url = f"{endpoint}/v1/work/{service}"
    if TOKEN and not endpoint.startswith("https://"):
        print("the token goes over plain HTTP: use an https:// endpoint", file=sys.stderr)
    signals = []
    signal.signal(signal.SIGTERM, lambda *_: signals.append(monotonic()))
    grace_end = lambda: signals[0] + GRACE if signals else float("inf")
    offer = {"worker": f"{socket.gethostname()}-{os.getpid()}", "tasks": list(functions), "slots": 1}
    lost, first_refusal, trips = [], None, [0, 0, 0]
    while not signals or lost and monotonic() < grace_end():
        poll, sent = offer | {"free": 0 if signals else 1, "id": secrets.token_hex(8), "lost": lost}, monotonic()
        try:
            tries = post(url + "/poll", poll, 20, "tries")["tries"]
            if any(monotonic() > sent + attempt["lease_ms"] / 1000 for attempt in tries):
                raise Unanswered("the answer to a poll has come too late")
            if tries and "start_ms" in tries[0]:
                late, usual = monotonic() - sent - tries[0]["start_ms"] / 1000, min(*trips, 2)
                trips = trips[1:] + [max(late + 0.25, 0)]
                if late > usual:
                    raise Unanswered("a try under a rate has come too late")
        except Unanswered as error:
            print(error, file=sys.stderr)
            lost = lost[:8] + (lost[8:] + [poll["id"]])[-8:]
            if isinstance(error, Refused):
                first_refusal = first_refusal or sent
                if sent - first_refusal > 120:
                    sys.exit("the nodes have refused the token for two minutes")
            sleep(0.5)
            continue
        lost, first_refusal = [], None
        for attempt in tries:
            Try(url + "/report", attempt, sent).run(functions[attempt["task"]], grace_end)
        if not tries:  # a node waits for tries, but a proxy's 204 comes at once
            sleep(max(sent + 0.25 - monotonic(), 0))


if __name__ == "__main__":
    serve(sys.argv[1], "reports", {"count-words": lambda text, cancelled: len(text.split())})
