import { ClusterError } from '@leastwise/contract'
import { filesOf, renderTemplate } from '@leastwise/contract/secrets/templates/template.ts'
import { Secret } from '@leastwise/secrets/secret.ts'
import type { Template } from '@leastwise/secrets/templates/placeholder.ts'

/** The directory of secrets in a container. Environment variables refer to secret files by this path. */
const CONTAINER_SECRETS_DIRECTORY = '/run/secrets/'
const [LINE_FEED, CARRIAGE_RETURN] = [10, 13]

/**
 * Returns a copy of a secret without trailing line breaks. A shell also removes them when it reads a file into a
 * variable.
 */
export const withoutTrailingLineBreaks = (secret: Secret): Secret =>
  secret.expose((bytes) =>
    Secret.copyOf(bytes.subarray(0, bytes.findLastIndex((byte) => byte !== LINE_FEED && byte !== CARRIAGE_RETURN) + 1)),
  )

function toEnvVarValue(name: string, secret: Secret): string {
  const text = secret.expose((bytes) => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('utf8'))
  if (!text.includes('\0') && !text.includes('\ufffd')) return text
  throw new ClusterError(
    'TASK_INVALID',
    `the variable ${name} cannot hold its secret, which has a zero byte or is not valid UTF-8; let the program read the file`,
  )
}

/**
 * Returns a task's environment variables, with secret values filled into their templates.
 *
 * @param env - The variables without secrets, as `NAME=VALUE`.
 * @param valueOf - Returns a secret by its file name.
 * @throws if a secret is missing or is not valid text. The task is refused in that case.
 */
export function buildEnvironment(
  env: readonly string[],
  variables: ReadonlyMap<string, Template>,
  valueOf: (name: string) => Secret,
): Readonly<Record<string, string>> {
  const plain = env.map((one) => [one.split('=', 1)[0] ?? '', one.slice(one.indexOf('=') + 1)] as const)
  const values = new Map<string, Secret>()
  try {
    for (const file of new Set([...variables.values()].flatMap(filesOf)))
      values.set(file, withoutTrailingLineBreaks(valueOf(file)))
    const withSecrets = [...variables].map(([name, template]) => {
      using value = renderTemplate(template, values)
      return [name, toEnvVarValue(name, value)] as const
    })
    return Object.fromEntries([...plain, ...withSecrets])
  } finally {
    for (const value of values.values()) value[Symbol.dispose]()
  }
}

/** Rewrites paths below `/run/secrets/` to the task's real secrets directory. */
export const rewriteSecretPaths = (
  secretsDirectory: string,
  environment: Readonly<Record<string, string>>,
): Readonly<Record<string, string>> =>
  Object.fromEntries(
    Object.entries(environment).map(([name, value]) => [
      name,
      value.startsWith(CONTAINER_SECRETS_DIRECTORY)
        ? `${secretsDirectory}/${value.slice(CONTAINER_SECRETS_DIRECTORY.length)}`
        : value,
    ]),
  )
