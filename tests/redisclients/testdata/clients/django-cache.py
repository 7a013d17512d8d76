"""Django's own Redis cache and django-redis, against the node in the argument."""
import sys

import django
from django.conf import settings
from django.core.cache import caches

backends = {"default": "django_redis.cache.RedisCache"}
if django.VERSION >= (4,):
    backends["own"] = "django.core.cache.backends.redis.RedisCache"
settings.configure(CACHES={name: {"BACKEND": b, "LOCATION": sys.argv[1] + "/9"} for name, b in backends.items()})
for cache in caches.all():
    assert cache.add("a", {"x": 1}, 600) and not cache.add("a", 2) and cache.get("a") == {"x": 1}
    assert cache.get_or_set("n", 5) == 5 and cache.incr("n", 3) == 8 and cache.decr("n") == 7
    assert cache.touch("a", None) and cache.incr_version("a") == 2 and "a" not in cache
    many = {f"k{i}": i for i in range(20)}
    cache.set_many(many, 600)
    assert cache.get_many(many) == many
    cache.delete_many(many)
    assert cache.get_many(many) == {}
    cache.clear()
    assert cache.get("n") is None
with caches["default"].lock("mutex", timeout=60):
    assert not caches["default"].lock("mutex").acquire(blocking=False)
