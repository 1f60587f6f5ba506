{{/*
Takes the context and the nodes' settings, and fails with a list of the values that must still decide who has access. The nodes
refuse a missing rule too, but Helm would report a successful installation while their pods crash.
*/}}
{{- define "lumesh.requireAccessChoices" -}}
{{- $values := (first .).Values }}
{{- $settings := last . }}
{{- $clients := $settings.clients | default dict }}
{{- $sharedKey := false }}
{{- $sharedRule := not (kindIs "invalid" $clients.subscribe) }}
{{- range $name, $value := $clients.token }}
  {{- if and $value (regexMatch "^(hmacSecret|rsaPublicKey|ecdsaPublicKey|jwksUrl)(File)?$" $name) }}{{ $sharedKey = true }}{{ end }}
{{- end }}
{{- range $values.env }}
  {{- $name := or .value .valueFrom | empty | ternary "" (replace "_" "" .name) }}
  {{- if regexMatch "^LUMESHCLIENTSTOKEN(HMACSECRET|RSAPUBLICKEY|ECDSAPUBLICKEY|JWKSURL)(FILE)?$" $name }}{{ $sharedKey = true }}{{ end }}
  {{- if hasPrefix "LUMESHCLIENTSSUBSCRIBE" $name }}{{ $sharedRule = true }}{{ end }}
{{- end }}

{{- $problems := list }}
{{- range $settings.servers }}
  {{- $protocol := toString .protocol | trim | lower }}
  {{- $options := include "lumesh.options" .options | fromJson }}
  {{- $inherits := eq (include "lumesh.boolean" ($options.inherit_clients | default (dict "value" true)).value) "true" }}
  {{- /* A node refuses an empty key, but an empty proxy option means that there is no proxy. */}}
  {{- $given := dict }}
  {{- range $name, $option := $options }}{{ if or $option.value $option.valueFile }}{{ $_ := set $given $name true }}{{ end }}{{ end }}
  {{- $ownKey := pick $options "token_hmac_secret" "token_rsa_public_key" "token_ecdsa_public_key" "token_jwks_url" }}
  {{- $hasLogin := or (and $inherits $sharedKey) $ownKey $given.connect_proxy }}
  {{- $hasRule := or (and $inherits $sharedRule) (hasKey $options "subscribe") $given.subscribe_proxy }}
  {{- $bundled := include "lumesh.isBundled" .entry }}
  {{- if and .centrifuge (ne (include "lumesh.boolean" .centrifuge) "false") }}
    {{- $bundled = or $bundled (include "lumesh.isBundled" .centrifugeEntry) }}
  {{- end }}
  {{- /* Pusher listeners use their apps' secrets, and streams have their own `read` lists. */}}
  {{- if and $bundled (not $hasLogin) (not $values.allowAnonymousClients) (ne $protocol "pusher") }}
    {{- $problems = append $problems (printf "the listener on port %v would accept any client: set secrets.clientToken (openssl rand -hex 32) or config.clients.token, or set allowAnonymousClients=true" .port) }}
  {{- end }}
  {{- if and (or $bundled $hasLogin) (not $hasRule) (not (has $protocol (list "pusher" "durable-streams"))) }}
    {{- $setting := ternary "config.clients.subscribe" "its option subscribe" $inherits }}
    {{- $problems = append $problems (printf `the listener on port %v has no subscribe rule: set %s, for example to ["user:{user}"], or to ["*"] if every client may read every channel` .port $setting) }}
  {{- end }}
{{- end }}
{{- if not $settings.access.metrics }}
  {{- $problems = append $problems "/metrics would show channel names without a login: set secrets.metrics (openssl rand -hex 32), or set config.access.metrics=open" }}
{{- end }}
{{- with $problems }}{{ fail (printf "\n- %s" (join "\n- " .)) }}{{ end }}
{{- end }}

{{/* Takes a listener's `entry` or `centrifugeEntry`, and is non-empty if that selects a script of the image. */}}
{{- define "lumesh.isBundled" -}}
{{- if or (not .) (regexMatch "^(/app/)?lua/entry\\." (toString . | clean)) }}true{{ end }}
{{- end }}
