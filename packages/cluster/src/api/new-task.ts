import { knownOptions } from '../system/options.ts'

/** One version of a secret's value, which stays when the secret is updated. */
export interface PinnedSecret {
  readonly name: string
  readonly version: number
}

/** A new task for one node, or for the ready worker with the fewest tasks, of a zone or of all. */
export interface NewTask {
  readonly nodeId?: string
  readonly zone?: string
  /** The service of the task. A secret can be for certain services alone. */
  readonly service?: string
  /** Input for the function of the node: any JSON. */
  readonly spec?: unknown
  /** A command that the node starts by itself. */
  readonly command?: readonly string[]
  /** Names of secrets by the names of the files in which the task finds them; `SOURCE:PATH` stands for a value that this task alone gets from a source. */
  readonly secrets?: Readonly<Record<string, PinnedSecret | string>>
  /** Sent to the program when its secrets have new values, such as `SIGHUP`, and only if the program handles that signal. */
  readonly secretSignal?: string
  /** When the task is stopped, it has so long after SIGTERM or the abort of its signal. Ten seconds unless given, at most one hour; 0 kills at once. */
  readonly stopGraceMs?: number
  /**
   * Configuration files by their names, in which the secrets stand as `{{ FILE }}`. Each value is escaped for the format, which the end of the name tells, or `format`:
   * `json`, `yaml`, `env`, `shell`, `ini`, `cnf`, `configparser`, `url`, or `none`.
   */
  readonly templates?: Readonly<Record<string, string | { readonly text: string; readonly format: string }>>
  /**
   * Variables of the command. `{{ FILE }}` stands for the secret itself: every process that the command starts then has it, and crash reports often list it.
   * `/run/secrets/FILE` tells the program where the file is.
   */
  readonly env?: Readonly<Record<string, string>>
}

const TASK = {
  command: 'a list of texts?',
  env: 'texts by names?',
  nodeId: 'an id?',
  secrets: "names by files, such as { password: 'db-password' }?",
  secretSignal: 'a text?',
  service: 'a text?',
  spec: 'JSON?',
  stopGraceMs: 'a whole number?',
  templates: 'texts by names, or { text, format }?',
  zone: 'a text?',
} as const

/** What a host asks for, as an operator does. */
export function taskRequest(task: NewTask): object {
  const {
    nodeId: node,
    secrets = {},
    templates = {},
    command = [],
    env = {},
    ...others
  } = knownOptions('tasks.create', task, TASK)
  // As an operator writes them: a comma would begin another part, such as the owner of the file.
  const references = Object.entries(secrets).map(([target, given]) => {
    const { name, version } = typeof given === 'string' ? { name: given, version: undefined } : given
    if (`${target}${name}`.includes(','))
      throw new TypeError('tasks.create: secrets has a name with a comma; no secret and no file of one has that')
    return `source=${name},target=${target}${version === undefined ? '' : `,version=${version}`}`
  })
  const texts = Object.entries(templates).map(
    ([file, one]) => [file, typeof one === 'string' ? { text: one } : one] as const,
  )
  return {
    ...others,
    ...{ node, command, env },
    secrets: references,
    templates: Object.fromEntries(texts),
  }
}
