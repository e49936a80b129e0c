// Checks the option `credentials`, which several calls take.

import { limit, optional, type Rules, readOptions, STRING } from '@leastwise/base'
import type { Credentials } from './fetch-as.ts'

/** A login with a token needs no name or password. */
const RULES: Rules<Credentials> = {
  username: optional(STRING),
  password: optional(STRING),
  identityToken: optional(STRING),
  registryToken: optional(STRING),
  host: limit(STRING),
  tokenHost: optional(STRING),
}

/** Throws a `TypeError` for a wrong login. With a misspelt or undefined `host`, other servers would get it too. */
export function checkCredentials(call: string, credentials: Credentials | readonly Credentials[] = []): void {
  for (const login of [credentials].flat()) readOptions(`${call}: credentials`, login, RULES)
}
