local test = require "lumesh.test"
test("misspelled option", { node = 2 }, function() end)
