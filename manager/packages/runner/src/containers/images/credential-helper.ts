import { execFile } from 'node:child_process'
import { withoutPrototype } from '@leastwise/base'
import type { Credentials } from '@leastwise/trust/node'
import { getNestedField, parseJsonOrNull } from '../engine/engine-api.ts'

/** Both fields are absent if the helper works, and has no login for the registry. */
interface HelperAnswer {
  readonly login?: Credentials
  /** What is wrong with the helper, and what to do. */
  readonly failure?: string
}

// Limit: answer of a credential helper of Docker. Allowed: 30 seconds. Beyond it: `USAGE`.
const HELPER_TIMEOUT_MS = 30_000
/** A helper gives this user name with an identity token. */
const TOKEN_USER_NAME = '<token>'

/**
 * Runs `docker-credential-NAME get` for a registry. The helper's output is never quoted, because it may hold a password.
 */
export async function askCredentialHelper(name: string, registry: string): Promise<HelperAnswer> {
  if (!/^[\w.-]+$/.test(name)) return { failure: 'correct the name of its credential helper' }
  const program = `docker-credential-${name}`
  return await new Promise((resolve) => {
    const helper = execFile(
      program,
      ['get'],
      { env: withoutPrototype(process.env), timeout: HELPER_TIMEOUT_MS, killSignal: 'SIGKILL' },
      (error, output) => {
        const [username, secret] = ['Username', 'Secret'].map((field) => getNestedField(parseJsonOrNull(output), field))
        // The search ends with `EACCES` if this user cannot enter a folder of the PATH, as after `su`.
        if (error?.code === 'ENOENT' || error?.code === 'EACCES')
          resolve({ failure: `put its credential helper ${program} on the PATH` })
        else if (secret === '' || output.startsWith('credentials not found')) resolve({})
        else if (error !== null || typeof username !== 'string' || typeof secret !== 'string')
          resolve({ failure: `its credential helper fails, so try "${program} get" as this user` })
        else if (username === TOKEN_USER_NAME) resolve({ login: { username: '', password: '', identityToken: secret } })
        else resolve({ login: { username, password: secret } })
      },
    )
    // A helper may end without reading its input.
    helper.stdin?.on('error', () => undefined).end(registry)
  })
}
