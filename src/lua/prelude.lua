-- Builds the globals of scripts, makes them read-only, and wraps Lua's own library so that its work is charged.
--
-- It runs once, among Lua's original globals, which no script can reach. Its instructions are counted like a script's,
-- so a wrapper charges only for work that grows with its arguments. The locals keep the names of the functions that
-- they hold, because Lua puts those names into errors.

local host = ...
local charge, caught, spent, strings = host.charge, host.caught, host.spent, host.strings
local error, next, pairs, pcall, rawget, rawset = error, next, pairs, pcall, rawget, rawset
local select, setmetatable, tonumber, type, unpack, xpcall = select, setmetatable, tonumber, type, unpack, xpcall
local byte, format, sub = string.byte, string.format, string.sub
local insert, remove, sort = table.insert, table.remove, table.sort
local concat, gsub, next_match = strings.concat, strings.gsub, strings.next_match

-- Strings and lists up to these lengths are not charged: they cost no more than the instructions around them.
local SHORT_BYTES, SHORT_LIST = 64, 16
-- Steps for a byte that is copied, and for one that is compared or converted.
local COPY_STEPS, SCAN_STEPS = 0.25, 4
-- Steps for a value that is copied on the stack, moved in a table, or formatted.
local PASS_STEPS, MOVE_STEPS, FORMAT_STEPS = 8, 20, 200
-- The largest index: the maximum of C's int, less one so that Lua's loops cannot overflow.
local INDEX_MAX = 2 ^ 31 - 2
-- The slots of Lua's stack for C functions.
local RESULTS_MAX = 8000

local function copy(source, names)
  local target = {}
  for name in names:gmatch("%S+") do target[name] = source[name] end
  return target
end

local G = copy(_G, "_VERSION assert error gcinfo getmetatable ipairs rawequal select tonumber tostring type")
G.string = copy(string, "char len")
G.table = copy(table, "getn setn")
G.math = copy(math, [[abs acos asin atan atan2 ceil cos cosh deg exp floor fmod frexp huge ldexp log log10 max min mod
  modf pi pow rad sin sinh sqrt tan tanh]])
G.math.random, G.math.randomseed = host.random.random, host.random.randomseed
G.bit, G.cjson, G.cmsgpack, G.struct = host.bit, host.cjson, host.cmsgpack, host.struct
G.redis, G.server = host.redis, host.redis
G.os = { clock = function() return spent() / 1e9 end }
G.KEYS, G.ARGV = false, false

-- The meters, which charge for the size of operands. bytecode.rs inserts calls of them into each script.

local function joined(result)
  if type(result) == "string" and #result > SHORT_BYTES then charge(#result * COPY_STEPS) end
  return result
end

local function compared(a, b)
  if type(a) == "string" and #a > SHORT_BYTES and type(b) == "string" then
    charge((#a < #b and #a or #b) * SCAN_STEPS)
  end
end

local function passed(...)
  local count = select("#", ...)
  if count > SHORT_LIST then charge(count * PASS_STEPS) end
  return ...
end

-- Read-only tables. A script gets an empty proxy (a view), and never the table behind it.

local behind, views = {}, {}

local function refuse() error("Attempt to modify a readonly table", 2) end

local function read_only(contents)
  if views[contents] then return views[contents] end
  local view = setmetatable({}, { __index = contents, __newindex = refuse, __metatable = false })
  behind[view], views[contents] = contents, view
  for name, value in pairs(contents) do
    if type(value) == "table" then contents[name] = read_only(value) end
  end
  return view
end

function G.rawget(t, ...) return rawget(behind[t] or t, ...) end

function G.rawset(t, ...)
  if behind[t] then refuse() end
  return rawset(t, ...)
end

function G.setmetatable(t, ...)
  if behind[t] then refuse() end
  return setmetatable(t, ...)
end

local function next_in_view(t, key) return next(behind[t] or t, key) end
G.next = next_in_view

function G.pairs(t)
  if behind[t] then return next_in_view, t, nil end
  return pairs(t)
end

-- Errors. `caught` converts one to a plain value, and says whether the run has ended, which no script may catch.

local function landed(unwraps, ok, ...)
  if ok then return true, ... end
  local failure, has_ended = caught((...))
  if has_ended then error(failure, 0) end
  -- As in Redis, pcall gives the text of an error reply.
  local text = unwraps and type(failure) == "table" and failure.err
  if type(text) == "string" or type(text) == "number" then return false, text end
  return false, failure
end

function G.pcall(...) return landed(true, pcall(...)) end

function G.xpcall(body, handler)
  return landed(false, xpcall(body, function(raised)
    local failure, has_ended = caught(raised)
    -- Skip the script's handler: after an error from the hook, it would run without hooks and so without limits.
    if has_ended then return failure end
    return handler(failure)
  end))
end

-- The sandbox alone decides when garbage is collected.

local count_garbage = collectgarbage
local COLLECTOR_ANSWERS = { collect = 0, stop = 0, restart = 0, step = true, setpause = 200, setstepmul = 200 }

function G.collectgarbage(option)
  if option == "count" then return count_garbage("count") end
  return COLLECTOR_ANSWERS[option or "collect"] or error("bad argument #1 to 'collectgarbage' (invalid option)", 2)
end

-- Strings.

G.string.find, G.string.match, G.string.rep = strings.find, strings.match, strings.rep

local function scanned(text)
  if type(text) == "string" and #text > SHORT_BYTES then charge(#text * SCAN_STEPS) end
  return text
end

local lower, reverse, upper = string.lower, string.reverse, string.upper
function G.string.lower(text) return lower(scanned(text)) end
function G.string.reverse(text) return reverse(scanned(text)) end
function G.string.upper(text) return upper(scanned(text)) end
function G.string.sub(...) return joined(sub(...)) end

function G.string.byte(text, first, last)
  if last then return passed(byte(text, first, last)) end
  return byte(text, first)
end

function G.string.format(...)
  local values, steps = { ... }, 0
  for i = 1, select("#", ...) do
    local value = values[i]
    steps = steps + (type(value) == "string" and #value or FORMAT_STEPS)
  end
  charge(steps)
  return scanned(format(...))
end

local function check_string(value, position, name)
  local kind = type(value)
  if kind == "string" then return value end
  if kind == "number" then return value .. "" end
  error(format("bad argument #%d to '%s' (string expected, got %s)", position, name, kind))
end

function G.string.gmatch(subject, pattern)
  subject, pattern = check_string(subject, 1, "gmatch"), check_string(pattern, 2, "gmatch")
  local offset = 0
  local function advance(start, stop, ...)
    if not start then return end
    offset = stop > start and stop or stop + 1
    return ...
  end
  return function() return advance(next_match(subject, pattern, offset, false)) end
end
G.string.gfind = G.string.gmatch

local function replacement(source, start, stop, ...)
  if not start then return end
  if type(source) == "table" then return start, stop, source[(...)] end
  return start, stop, (source(...))
end

local function gsub_by_lookup(subject, pattern, source, count_max)
  subject, pattern = check_string(subject, 1, "gsub"), check_string(pattern, 2, "gsub")
  count_max = count_max == nil and INDEX_MAX or tonumber(count_max)
  if not count_max then error("bad argument #4 to 'gsub' (number expected)") end
  if byte(pattern) == byte("^") and count_max > 1 then count_max = 1 end
  local pieces, count, copied, offset = {}, 0, 0, 0
  while count + 1 <= count_max do
    local start, stop, value = replacement(source, next_match(subject, pattern, offset, true))
    if not start then break end
    if value then
      local kind = type(value)
      if kind ~= "string" and kind ~= "number" then error("invalid replacement value (a " .. kind .. ")") end
      pieces[#pieces + 1] = sub(subject, copied + 1, start)
      pieces[#pieces + 1] = value
      copied = stop
    end
    count, offset = count + 1, stop > start and stop or stop + 1
  end
  pieces[#pieces + 1] = sub(subject, copied + 1)
  return concat(pieces), count
end

function G.string.gsub(subject, pattern, source, count_max)
  local kind = type(source)
  if kind == "function" or kind == "table" then return gsub_by_lookup(subject, pattern, source, count_max) end
  local result, count = gsub(subject, pattern, source, count_max)
  return result, count
end

-- Tables.

G.table.concat = concat

-- Clamps a number to an index that fits C's int, or returns `default` for nil. Lua itself refuses anything else.
local function index(value, default)
  if value == nil then return default end
  local number = tonumber(value)
  if not number then return value end
  if number >= -INDEX_MAX and number <= INDEX_MAX then return number end
  return number > 0 and INDEX_MAX or -INDEX_MAX
end

local function charge_shift(t, position)
  if type(t) == "table" and type(position) == "number" and #t - position > SHORT_LIST then
    charge((#t - position) * MOVE_STEPS)
  end
end

function G.unpack(t, first, last)
  if type(t) ~= "table" then return unpack(t) end
  first, last = index(first, 1), index(last, #t)
  if type(first) == "number" and type(last) == "number" and last - first > SHORT_LIST then
    -- Check the count here, because Lua's own check overflows.
    if last - first >= RESULTS_MAX then error("too many results to unpack", 2) end
    charge((last - first) * PASS_STEPS)
  end
  return unpack(t, first, last)
end

function G.table.insert(t, ...)
  if behind[t] then refuse() end
  if select("#", ...) ~= 2 then return insert(t, ...) end
  local position, value = ...
  position = index(position)
  charge_shift(t, position)
  return insert(t, position, value)
end

function G.table.remove(t, position)
  if position ~= nil then
    position = index(position)
    charge_shift(t, position)
  end
  return remove(t, position)
end

local function less(a, b) return a < b end

local function less_charged(a, b)
  compared(a, b)
  return a < b
end

-- Lua's quicksort can take quadratic time, so it always gets a comparator in Lua, whose instructions are counted.
function G.table.sort(t, order)
  if type(order) == "function" then return sort(t, function(a, b) return order(a, b) end) end
  if order ~= nil or type(t) ~= "table" then return sort(t, order) end
  for i = 1, #t do
    local value = rawget(t, i)
    if type(value) == "string" and #value > SHORT_BYTES then return sort(t, less_charged) end
  end
  return sort(t, less)
end

function G.table.maxn(t)
  local highest = 0
  for key in pairs(t) do
    if type(key) == "number" and key > highest then highest = key end
  end
  return highest
end

function G.table.foreach(t, visit)
  for key, value in pairs(behind[t] or t) do
    local result = visit(key, value)
    if result ~= nil then return result end
  end
end

function G.table.foreachi(t, visit)
  for i = 1, #t do
    local result = visit(i, rawget(t, i))
    if result ~= nil then return result end
  end
end

-- The environment. A name that is not a global is a meter, or else an error.

local string_metatable = getmetatable("")
string_metatable.__index = G.string
string_metatable.__metatable = read_only({ __index = G.string })

local environment = read_only(G)
G._G = environment

local meters = { ["(joined)"] = joined, ["(compared)"] = compared, ["(passed)"] = passed }
setmetatable(G, { __index = meters })
setmetatable(meters, {
  __index = function(_, name)
    name = check_string(name, 2, "__index")
    error("Script attempted to access nonexistent global variable '" .. name .. "'", 2)
  end,
})

return G, environment
