-- Makes new connections wait while a mirror's addresses are cut, or while every broker of the
-- side they lead to is down. HAProxy would accept and close them, which uses up sarama's retries
-- and which franz-go takes for a configuration error. See docs/routing.md.
local routes = Map.new("/var/lib/tidemark-route/routes.map", Map._str)

local function is_served(txn)
  local mirror = txn.f:fe_name()
  local prefix, suffix = mirror .. ":", ":" .. (routes:lookup(mirror) or "cut")
  for name, backend in pairs(core.backends) do
    if name:sub(1, #prefix) == prefix and name:sub(-#suffix) == suffix and backend:get_stats().status == "UP" then
      return true
    end
  end
  return false
end

core.register_action("tidemark_wait", { "tcp-req" }, function(txn)
  while not is_served(txn) do
    core.msleep(100)
  end
end)
