import { constants } from 'node:os'
import {
  listIdentityFiles,
  type TaskAnswer,
  type TaskIdentity,
  type TaskWithNodeState,
  WORKER_STOPPING_MESSAGE,
} from '@leastwise/contract'

/**
 * The exit codes with which a shell or the task launcher reports that a command could not run, or that a signal ended
 * the command.
 */
const EXIT_CODE_NOT_FOUND = 127
const EXIT_CODE_NOT_EXECUTABLE = 126
const SIGNAL_EXIT_CODE_BASE = 128

function describeExitCode(exitCode: number): string | null {
  if (exitCode === EXIT_CODE_NOT_FOUND) return 'the command was not found'
  if (exitCode === EXIT_CODE_NOT_EXECUTABLE) return 'the command cannot be executed'
  const [signal] =
    Object.entries(constants.signals).find(([, number]) => number === exitCode - SIGNAL_EXIT_CODE_BASE) ?? []
  if (signal === undefined) return null
  return `killed by ${signal}${signal === 'SIGKILL' ? ', perhaps because memory ran out' : ''}`
}

const TASK_STATE_TEXTS: Readonly<Record<TaskWithNodeState['state'], string>> = {
  new: 'waits for its node to take it',
  pending: 'waits for its node to take it',
  assigned: 'waits for its node to take it',
  accepted: 'waits for its node to start it',
  preparing: 'waits for its node to start it',
  ready: 'waits for its node to start it',
  starting: 'is being started',
  running: 'runs',
  complete: 'has done its work',
  shutdown: 'was ended, because it is no longer wanted',
  failed: 'has failed',
  rejected: 'was refused by its node',
  remove: 'is being removed',
  orphaned: 'has lost its node',
}

/** Says what the task waits for while its node is disconnected; null while the node is connected. */
export function describeWaitForNode({ nodeState, state, message }: TaskWithNodeState): string | null {
  if (nodeState === undefined) return null
  if (nodeState === 'duplicated')
    return 'waits for an operator, because two machines use its node; see leastwise status'
  if (nodeState === 'suspended') return 'waits for an operator, because its node is suspended; see leastwise status'
  if (message === WORKER_STOPPING_MESSAGE) return 'is being stopped, because its worker stops'
  const away = nodeState === 'unknown' ? 'not connected' : nodeState
  return state === 'starting' || state === 'running'
    ? `has begun, and its node is ${away} now; how it ends is known once the node is back`
    : `waits for its node, which is ${away}; it runs once the node is back`
}

/** Explains why a task is in its current state. */
export function describeTaskState(task: TaskWithNodeState): string {
  const { state, exitCode, message } = task
  // Workers and Docker engines send the state's name as the message if they have nothing else to report. Such a message
  // is replaced with an explanation of the state.
  const said = message === '' || message === state ? TASK_STATE_TEXTS[state] : message
  const meaning = exitCode === null ? null : describeExitCode(exitCode)
  return describeWaitForNode(task) ?? (meaning === null ? said : `${said} (${meaning})`)
}

/** Formats the task's image and command, or its handler and its `spec` as JSON. */
export const formatCommandOrSpec = ({
  command,
  handler,
  image,
  spec,
}: Pick<TaskAnswer, 'command' | 'handler' | 'image' | 'spec'>): string =>
  [image ?? handler ?? [], spec === undefined ? command : JSON.stringify(spec)].flat().join(' ')

export const formatTaskIdentity = (identity: TaskIdentity): string =>
  listIdentityFiles(identity)
    .map(({ name, audience }) => `${audience === null ? 'certificate' : `JWT for ${audience}`} as ${name}`)
    .join(', ')
