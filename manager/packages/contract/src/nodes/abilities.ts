import { type EngineReport, formatEngineReport, parseEngineReport } from './engine-report.ts'

/** The label in a node's description that lists what the node can run. */
export const ABILITIES_LABEL = 'leastwise.abilities'

/**
 * The label in a node's description that holds the node's version. It is a label of its own, because the names of a
 * node's functions can fill the label of its abilities.
 */
export const NODE_VERSION_LABEL = 'leastwise.version'

/** The internal name of the task function that the application registered without a name. */
export const UNNAMED_HANDLER = ''

// Limit: name of a function. Allowed: 64 characters. Beyond it: `TASK_INVALID`.
const HANDLER_NAME_PATTERN = /^[A-Za-z0-9][\w.:/-]{0,63}$/

export const isHandlerName = (name: string): boolean => HANDLER_NAME_PATTERN.test(name)

/** Describes which function names are valid. Error messages include this text. */
export const HANDLER_NAME_RULE = '1 to 64 letters, digits and _ . : / -, with a letter or digit first'

/** The limit on the total length of a node's function names. All names must fit into one label. */
// Limit: names of a node's functions.
// Allowed: `MAX_HANDLER_NAMES_CHARS` characters in all, and each name counts 2 more. Beyond it: `RangeError`.
export const MAX_HANDLER_NAMES_CHARS = 4000

/**
 * What a node can run. The node itself reports these abilities, so they must never decide which secrets the node may
 * get.
 */
export interface NodeAbilities {
  /**
   * The kind of node. `engine` is an unmodified Docker engine. `undeclared` is a node that does not report what it
   * can run. It might ignore any field of a task, so it gets no task.
   */
  readonly kind: 'engine' | 'undeclared' | 'worker'
  /** True for an agent: a worker that never starts a program or a container. */
  readonly isAgent?: true
  readonly programs: boolean
  readonly containers: boolean
  /** The names of the task functions that are registered so far; null if the node cannot run functions. */
  readonly handlers: readonly string[] | null
  /** The most tasks that the node runs at once; null for no limit. */
  readonly maxTasks: number | null
  /** Present if the node has a reader key for sealed secrets. */
  readonly opensSealed?: true
  /** The error code of the node's last refresh of signed metadata, if that failed. */
  readonly refreshFailure?: string
  readonly engine?: EngineReport
  /** The version of the node's package. */
  readonly version?: string
}

/** Completes the message that refuses a command or an image for an agent. */
export const AGENT_LIMITS_TEXT =
  'is an agent, and starts no program and no container; name one of its functions as the handler, or choose another node'

const UNDECLARED_ABILITIES: NodeAbilities = {
  kind: 'undeclared',
  programs: false,
  containers: false,
  handlers: null,
  maxTasks: null,
}

export const DOCKER_ENGINE_ABILITIES: NodeAbilities = {
  kind: 'engine',
  programs: false,
  containers: true,
  handlers: null,
  maxTasks: null,
}

/** Formats abilities as words, such as `worker programs functions =bill max=4`. Equal abilities give equal strings. */
export const formatAbilities = ({
  kind,
  isAgent,
  programs,
  containers,
  handlers,
  maxTasks,
  opensSealed,
  refreshFailure,
  engine,
  version,
}: NodeAbilities): string =>
  [
    kind,
    ...(isAgent === true ? ['agent'] : []),
    ...(programs ? ['programs'] : []),
    ...(containers ? ['containers'] : []),
    ...(handlers === null ? [] : ['functions', ...handlers.map((name) => `=${name}`).sort()]),
    ...(maxTasks === null ? [] : [`max=${maxTasks}`]),
    ...(opensSealed === undefined ? [] : ['sealed']),
    ...(refreshFailure === undefined ? [] : [`stale=${refreshFailure}`]),
    ...(version === undefined ? [] : [`version=${version}`]),
    ...(engine === undefined ? [] : [formatEngineReport(engine)]),
  ].join(' ')

/** Parses a node's abilities, and never fails. Skips invalid names, and unknown words that a later release may add. */
export function parseAbilities(text: string): NodeAbilities {
  const words = new Set(text.split(' '))
  if (words.has('engine')) return DOCKER_ENGINE_ABILITIES
  if (!words.has('worker')) return UNDECLARED_ABILITIES
  const names = [...words].flatMap((word) => (word.startsWith('=') ? [word.slice(1)] : []))
  const limit = / max=([1-9]\d{0,15})(?: |$)/.exec(text)?.[1]
  const refreshFailure = / stale=(\w{1,64})(?: |$)/.exec(text)?.[1]
  const version = / version=([\w.+-]{1,64})(?: |$)/.exec(text)?.[1]
  const engine = parseEngineReport([...words])
  return {
    kind: 'worker',
    ...(words.has('agent') ? { isAgent: true } : {}),
    programs: words.has('programs'),
    containers: words.has('containers'),
    handlers: words.has('functions') ? names.filter((name) => name === UNNAMED_HANDLER || isHandlerName(name)) : null,
    maxTasks: limit === undefined ? null : Number(limit),
    ...(words.has('sealed') ? { opensSealed: true } : {}),
    ...(refreshFailure === undefined ? {} : { refreshFailure }),
    ...(engine === null ? {} : { engine }),
    ...(version === undefined ? {} : { version }),
  }
}
