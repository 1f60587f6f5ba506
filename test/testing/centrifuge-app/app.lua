function on_connect(_, request)
  if request.user == "banned" then return false, 4500, "banned" end
  if request.user == "early" then return false, 429, "try later", "temporary" end
  return { data = request.data, channels = { "all" } }
end

function on_subscribe(request)
  if request.user == "slow" then return false, 429, "try later", "temporary" end
end

function on_publish() end

function on_message(data)
  mix.connection():send(data)
end

function on_rpc(request)
  if request.method == "quit" then return false, 4001, "bye" end
  return request.data
end
