"""redis-py as it comes, against the nodes in its arguments."""
import sys

import redis

a, b = (redis.Redis.from_url(url) for url in sys.argv[1:3])
assert a.set("py:value", b"\x00\xff\r\n") and b.get("py:value") == b"\x00\xff\r\n"
assert a.get("py:none") is None
assert a.set("py:lock", "me", nx=True, ex=60) and b.set("py:lock", "you", nx=True, ex=60) is None
assert b.expire("py:lock", 600, gt=True) and 590 < a.ttl("py:lock") <= 600
assert a.getset("py:value", "2") == b"\x00\xff\r\n" and a.getdel("py:value") == b"2"

# What Django's set_many does.
keys = [f"py:many:{i}" for i in range(200)]
pipe = a.pipeline()
pipe.mset({k: k for k in keys})
for k in keys:
    pipe.expire(k, 300)
assert pipe.execute() == [True] * 201
assert b.mget(keys) == [k.encode() for k in keys]
assert sorted(b.scan_iter("py:many:*")) == sorted(k.encode() for k in keys)

# One wrong command, and none is run; one that fails is an error in its place.
pipe = a.pipeline()
pipe.set("py:aborted", 1).lpush("py:list", 1)
try:
    pipe.execute()
    raise AssertionError("LPUSH has run")
except redis.ResponseError:
    pass
assert a.get("py:aborted") is None
pipe.set("py:tx", 1).execute_command("SET", "py:tx", 2, "EX", "never").get("py:tx")
done, failed, value = pipe.execute(raise_on_error=False)
assert done and isinstance(failed, redis.ResponseError) and value == b"1", (done, failed, value)

pipe = a.pipeline(transaction=False)
for i in range(500):
    pipe.set("py:counter", i).get("py:counter")
assert pipe.execute()[1::2] == [str(i).encode() for i in range(500)]

other = redis.Redis.from_url(sys.argv[1], db=5)
assert other.get("py:tx") is None and other.dbsize() == 0
assert a.unlink(*keys) == len(keys)

with a.lock("py:mutex", timeout=60) as lock:
    assert not b.lock("py:mutex").acquire(blocking=False)
    assert lock.owned() and lock.extend(600) and b.ttl("py:mutex") > 600 and lock.reacquire()
assert not b.lock("py:mutex").locked()
assert a.mset({f"{{py}}{i}": i for i in range(500)}) and b.delete(*(f"{{py}}{i}" for i in range(600))) == 500
assert a.hset("py:hash", mapping={"a": 1, "b": 2}) == 2 and b.hgetall("py:hash") == {b"a": b"1", b"b": b"2"}
