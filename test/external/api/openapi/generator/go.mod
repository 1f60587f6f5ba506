module shop

go 1.27

require (
	github.com/golang-jwt/jwt/v5 v5.5.0
	gopkg.in/validator.v2 v2.0.1
)
