import { dangerouslyWriteSecretsToDisk, type ProgramEnd } from '@leastwise/agent'
import { checkArgument, DEFAULT_STOP_GRACE_MS, validateOptions } from '@leastwise/contract'

/** Options of {@link runWithSecrets}. */
export interface RunWithSecretsOptions {
  /** The program's whole environment. The default is the environment of this process. */
  readonly env?: NodeJS.ProcessEnv
  /** The program's working directory. The default is that of this process. */
  readonly cwd?: string
  /**
   * Aborting this signal stops the program: first with SIGTERM, and with SIGKILL after the grace period. The call
   * rejects after the program has ended.
   */
  readonly signal?: AbortSignal
  /**
   * The time between SIGTERM and SIGKILL. The default is ten seconds, and the maximum is one hour. With 0 the program
   * is killed at once.
   */
  readonly stopGraceMs?: number
  /** Allows secrets on the disk if the system has no in-memory file system. Read the symbol's warning first. */
  readonly [dangerouslyWriteSecretsToDisk]?: true
}

const RUN_OPTION_TYPES = {
  cwd: 'the path of a directory?',
  env: 'an object?',
  signal: 'an AbortSignal?',
  stopGraceMs: 'a whole number?',
} as const

/**
 * Runs a program that finds its secrets as files in the directory `$LEASTWISE_SECRETS_DIR`, under the names in
 * `secrets`. The files are in memory only, and only the user of this process can read them. They are removed when the
 * program ends. If this process is killed, the next process removes the files. The program inherits this process's
 * user, terminal and output.
 *
 * @throws SecretsError `NOT_TMPFS` if this machine has no directory that is in memory only.
 *
 * @example
 * ```ts
 * import { existsSync } from 'node:fs'
 * import { runWithSecrets } from 'leastwise'
 *
 * if (existsSync('/dev/shm')) {
 *   const script = 'test "$(cat "$LEASTWISE_SECRETS_DIR/password")" = "correct horse"'
 *   assert.deepEqual(await runWithSecrets({ password: 'correct horse' }, ['sh', '-c', script]), { code: 0, signal: null })
 * }
 * ```
 */
export async function runWithSecrets(
  secrets: Readonly<Record<string, string | Uint8Array>>,
  command: readonly [string, ...string[]],
  options: RunWithSecretsOptions = {},
): Promise<ProgramEnd> {
  const {
    env = process.env,
    cwd,
    stopGraceMs = DEFAULT_STOP_GRACE_MS,
    signal = new AbortController().signal,
  } = validateOptions('runWithSecrets', options, RUN_OPTION_TYPES)
  // The type of `command` is checked at run time, because a JavaScript caller may pass one shell-style string instead
  // of an array.
  const isWord = (word: unknown): boolean => typeof word === 'string' && !word.includes('\0')
  if (!Array.isArray(command) || command.length === 0 || !command.every(isWord) || command[0] === '')
    throw new TypeError("runWithSecrets: command has to be a list, such as ['psql', '-l']")
  // This check comes first, because the error of Node.js would quote the variable, which may be a secret.
  if (Object.entries(env).some((variable) => variable.join().includes('\0')))
    throw new TypeError('runWithSecrets: env cannot have a zero byte')
  checkArgument('runWithSecrets', 'secrets', secrets, 'strings or bytes by names')
  const values = new Map(Object.entries(secrets).map(([name, value]) => [name, Buffer.from(value)] as const))
  const mayUseDisk = options[dangerouslyWriteSecretsToDisk] === true
  const words: [string, ...string[]] = [command[0], ...command.slice(1)]
  // Each program that imports `leastwise` loads this file, and few of them need the rest.
  const variables = { ...env }
  const { runWithFiles } = await import('./programs/run-with-files.ts')
  return await runWithFiles(values, words, { env: variables, cwd, stopGraceMs, signal, mayUseDisk })
}
