import { filesOf, renderTemplate, Secret, type Template } from '@leastwise/secrets'
import { ClusterError } from '../../errors.ts'

/** Where engines of containers show a task its secrets, and where variables say that they are. */
const RUN_SECRETS = '/run/secrets/'
const [LINE_FEED, CARRIAGE_RETURN] = [10, 13]

/** A copy without the line breaks at its end, as a shell gives a value that it reads from a file into a variable. */
export const withoutLineBreaks = (secret: Secret): Secret =>
  secret.expose((bytes) =>
    Secret.copyOf(bytes.subarray(0, bytes.findLastIndex((byte) => byte !== LINE_FEED && byte !== CARRIAGE_RETURN) + 1)),
  )

function textOf(name: string, secret: Secret): string {
  const text = secret.expose((bytes) => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('utf8'))
  if (!text.includes('\0') && !text.includes('\ufffd')) return text
  throw new ClusterError(
    'TASK_INVALID',
    `the variable ${name} cannot have the value of its secret, which is no text; let the program read the file`,
  )
}

/**
 * The variables that a task was given, with its secrets in them where that was asked for.
 *
 * @param env - Those without secrets, as `NAME=VALUE`.
 * @param valueOf - Gives a secret by the name of its file.
 * @throws what refuses the task: a secret that is not there, or no text.
 */
export function environmentOf(
  env: readonly string[],
  variables: ReadonlyMap<string, Template>,
  valueOf: (name: string) => Secret,
): Readonly<Record<string, string>> {
  const plain = env.map((one) => [one.split('=', 1)[0] ?? '', one.slice(one.indexOf('=') + 1)] as const)
  const values = new Map<string, Secret>()
  try {
    for (const file of new Set([...variables.values()].flatMap(filesOf)))
      values.set(file, withoutLineBreaks(valueOf(file)))
    const withSecrets = [...variables].map(([name, template]) => {
      using value = renderTemplate(template, values)
      return [name, textOf(name, value)] as const
    })
    return Object.fromEntries([...plain, ...withSecrets])
  } finally {
    for (const value of values.values()) value[Symbol.dispose]()
  }
}

/** The same variables for a task that finds its secrets elsewhere than in a container. */
export const withPathsTo = (
  secretsDirectory: string,
  environment: Readonly<Record<string, string>>,
): Readonly<Record<string, string>> =>
  Object.fromEntries(
    Object.entries(environment).map(([name, value]) => [
      name,
      value.startsWith(RUN_SECRETS) ? `${secretsDirectory}/${value.slice(RUN_SECRETS.length)}` : value,
    ]),
  )
