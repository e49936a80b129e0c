import { SecretsError } from '@leastwise/secrets/errors.ts'
import { MAX_SECRET_BYTES } from '@leastwise/secrets/limits.ts'
import { Secret } from '@leastwise/secrets/secret.ts'
import type { Placeholder, Template } from '@leastwise/secrets/templates/placeholder.ts'
import { forEnvReaders } from './env-quotes.ts'
import { ESCAPES } from './escapes.ts'

const encoder = new TextEncoder()

/** Most files fit into this size. Allocating a buffer of the maximum size takes longer than rendering a file. */
const FIRST_BUFFER_BYTES = 4096

const PERCENT = 0x25
const UNDOUBLED_PERCENT =
  "a percent sign, which Python's configparser reads differently than other programs; give the format configparser for Python, or cnf for the others"

/** Escapes and writes one value. Returns the reason if the format cannot hold the value, and otherwise null. */
function writeValue(
  { as, percent }: Placeholder,
  value: Uint8Array,
  write: (bytes: Uint8Array) => void,
  warn: (why: string) => void,
): string | null {
  if (percent === undefined) return ESCAPES[as](value, write)
  return ESCAPES[as](value, (bytes) => {
    if (percent !== 'doubled') {
      if (bytes.includes(PERCENT)) warn(UNDOUBLED_PERCENT)
      write(bytes)
      return
    }
    let from = 0
    for (let at = bytes.indexOf(PERCENT); at >= 0; at = bytes.indexOf(PERCENT, at + 1)) {
      write(bytes.subarray(from, at + 1))
      from = at
    }
    write(bytes.subarray(from))
  })
}

/** Returns the file names of the secrets that a template uses, without duplicates. */
export const filesOf = (template: Template): readonly string[] => [
  ...new Set(template.flatMap((part) => (typeof part === 'string' ? [] : [part.file]))),
]

/**
 * Renders a template: it escapes the value of each secret, and inserts it at its placeholder.
 *
 * @param secrets - The values, by the names of their files. The caller still owns them.
 * @param onWarning - Called for a value that is written although some readers of the format would misread it. The
 *   message names the line, and does not quote the value.
 * @returns The content of the file. The caller must dispose it.
 * @throws {@link SecretsError} `TEMPLATE_VALUE_UNFIT` if the format cannot represent a value, or if the result exceeds
 *   the maximum size of a secret. In the first case, the message names the line.
 * @throws {@link SecretsError} `SECRET_NOT_GRANTED` if `secrets` has no value for a placeholder.
 */
export function renderTemplate(
  template: Template,
  secrets: ReadonlyMap<string, Secret>,
  onWarning?: (message: string) => void,
): Secret {
  let file = new Uint8Array(FIRST_BUFFER_BYTES)
  let size = 0
  const write = (bytes: Uint8Array): void => {
    if (size + bytes.length > MAX_SECRET_BYTES)
      throw new SecretsError(
        'TEMPLATE_VALUE_UNFIT',
        `a rendered template must have at most ${MAX_SECRET_BYTES} bytes; put less into it`,
      )
    if (size + bytes.length > file.length) {
      const small = file
      file = new Uint8Array(MAX_SECRET_BYTES)
      file.set(small)
      small.fill(0)
    }
    file.set(bytes, size)
    size += bytes.length
  }
  const describe = (why: string, at: number): string => {
    const before = template.slice(0, at).filter((part) => typeof part === 'string')
    const [file = ''] = filesOf(template.slice(at))
    return `in line ${before.join('').split('\n').length}, the secret for the file ${file} has ${why}`
  }
  const refuse = (why: string, at: number): SecretsError => new SecretsError('TEMPLATE_VALUE_UNFIT', describe(why, at))
  const warn = (why: string, at: number): void => onWarning?.(describe(why, at))
  try {
    for (const [at, part] of forEnvReaders(template, secrets, { refuse, warn }).entries()) {
      if (typeof part === 'string') {
        write(encoder.encode(part))
        continue
      }
      const secret = secrets.get(part.file)
      if (secret === undefined)
        throw new SecretsError('SECRET_NOT_GRANTED', 'the template names a file that the task does not have')
      const unfit = secret.expose((bytes) =>
        writeValue(part, bytes, write, (why) => {
          warn(why, at)
        }),
      )
      if (unfit !== null) throw refuse(unfit, at)
    }
    return Secret.copyOf(file.subarray(0, size))
  } finally {
    file.fill(0, 0, size)
  }
}
