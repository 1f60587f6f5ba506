-- In CONNMIX, this module makes `print` show the contents of tables. lumesh's `print` always does, so the module exists
-- only for compatibility.
return print
