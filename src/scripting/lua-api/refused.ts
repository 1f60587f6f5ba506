/** A failure that a Lua API function returns to the script as `nil, error`. */

export class LuaApiError {
  constructor(readonly error: string) {}
}
