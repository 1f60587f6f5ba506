-- The name of utils.prettyprint before CONNMIX 1.0.3.
return require("utils.prettyprint")
