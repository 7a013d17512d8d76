-- One script per line, run in this order by Ringcore and by Redis. A pilcrow is a line break.
return {KEYS, ARGV, #KEYS, 3.99, -3.99, true, false, 'x', nil, 1}
return {{ok='FINE'}, {err='MY error'}, {a=1}, {}, type}
return {err='oops'}
return redis.error_reply('oops')
return redis.error_reply('My error')
return redis.status_reply('Good')
return redis.sha1hex('')
return {redis.call('set', KEYS[1], ARGV[2]), redis.call('get', KEYS[1]), redis.call('get', KEYS[2]) == false}
return redis.call('SET', KEYS[1], 'v', 'PX', ARGV[1] * 100000).ok
local a = 1¶¶return redis.call('incr', KEYS[1])
local function f()¶ redis.call('incr', KEYS[1])¶end¶f()
return redis.pcall('incr', KEYS[1])
return redis.pcall('hget', KEYS[1], 'f').err
return {pcall(redis.call, 'incr', KEYS[1])}
redis.call('set', KEYS[1], 'kept') error('failed')
return redis.call('get', KEYS[1])
error({err='CODE text'})
return redis.call()
return redis.call('nothing')
return redis.call('get')
return redis.call('get', {})
return redis.call('eval', 'return', 0)
return missing
created = 1
function created() end
return {redis.call('echo', 0.1), redis.call('echo', 1e15), redis.call('echo', 1e21), redis.call('echo', -7), redis.call('ping')}
redis.call('hset', KEYS[2], 'a', 1, 'b', '') return {redis.call('hgetall', KEYS[2]), redis.call('hmget', KEYS[2], 'x', 'a')}
for i = 1, 40 do redis.call('hincrby', KEYS[2], i % 7, i) redis.call('hdel', KEYS[2], i % 5) end return redis.call('hgetall', KEYS[2])
return redis.call('del', unpack(KEYS))
redis.replicate_commands() redis.log(redis.LOG_DEBUG, 'x') return #redis.call('time')
return {tonumber('1e3'), tonumber(' 12 '), tonumber('0x10'), tonumber('11', 2), tonumber('x') == nil, tonumber(false) == nil}
return {tostring(1.5), tostring(1798175423000), 1 .. 2, 'a' .. 'b' .. 3, ARGV[1] + 1, ARGV[2]:upper(), ('AZ['):lower()}
return {tostring(0.1 + 0.2), tostring(1 / 3), tostring(1000000.5)}
return string.format('%d %5.2f %s %x %% %05d %s', 3, 1.5, 'a', 255, 42, 7)
return string.format('%d|%.1f|%.0f', ARGV[1], ARGV[1], 1798175423000123)
return {math.floor(ARGV[1] / 3), math.max(1, ARGV[1]), math.ceil(0.2), -7 % 3, math.huge > 1e308}
return {string.rep('a', ARGV[1]), string.sub('abcdefghijklm', ARGV[1]), string.len(123), ('abc'):byte(), ('abc'):byte(1, -1)}
return {('abc'):byte()}
local t = {3, 1, 2} table.sort(t) table.insert(t, 1, 9) table.insert(t, 8) table.remove(t, 2) return {table.concat(t, ','), table.getn(t)}
local t = {1, 2, x={}} t[1], t[2] = t[2], t[1] t.x.y = 5 t[#t+1] = t.x.y return t
local t, a, b = {}, 1, 2 a, b = b, a t.a, t.b = a, b return {t.a, t.b}
local t = setmetatable({}, {__newindex = function(t, k, v) rawset(t, k, v * 2) end}) t[1] = 2 return t
local t = {} function t.f(...) return select('#', ...), {...} end return {t.f(1, 2)}
local n = 0 local function add() n = n + 1 end pcall(error) add() return n
local s = 'a' s = s .. s s = 'b' .. s local t = {} t = {t, s} return t
local function f(s) s = s .. 'x' .. s return s end return f('a')
local function f(t) t = {t} return t end return f('a')
local s = nil s = s or {} s[1] = s[1] and 1 or 'a' .. 'b' return s
return {('a b'):gsub('%w', string.upper)}
return {('a.b'):find('.', 1, true)}
return {cjson.encode({1, 'a/"\n\1', true, cjson.null, {x=1.5}, {}}), cjson.encode(ARGV[2]), cjson.encode({1, x=2})}
local v = cjson.decode('{"a":[1,"\\u00e9",null],"b":false}') return {v.a[1], v.a[2], v.a[3] == cjson.null, v.b, cjson.encode(v.a)}
#!lua¶return 1
local function f(n) local m = 1 n = tonumber(n) return {n, m} end return f('4')
local t, i, a, b = {}, 1 i, t[i] = i + 1, 5 a, b, t[2] = unpack({7, 8, 9}) a, b = b return {t, i, a, b}
local f, fs = nil, {} f = function(n) return n < 2 and 1 or n * f(n - 1) end for i = 1, 3 do fs[i] = function() return f(i) end end return fs[3]()
local n = 0 repeat local d = 2 n = n + d until n > d * 2 while true do n = n + 1 if n > 9 then break end end return n / 3 .. ''
local n = 0 for i = 1, ARGV[1] do n = n + i end return n
local n, t = 0, {a=1, b=2, 3} for k, v in pairs(t) do n = n + v t[k] = nil end return {n, next(t) == nil}
local n = 0 local function add() n = n + 1 end pcall(type, 1) pcall(redis.call, 'x') add() return n
