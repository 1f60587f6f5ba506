module shop

go 1.21

require github.com/golang-jwt/jwt/v5 v5.3.0

require gopkg.in/validator.v2 v2.0.1
