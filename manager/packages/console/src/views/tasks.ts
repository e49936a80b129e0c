import { hideCredentials } from '@leastwise/base'
import { formatCount } from '../html/format.ts'
import { renderList } from '../html/list.ts'
import { type Content, html, type Markup } from '../html/markup.ts'
import {
  badge,
  command,
  detail,
  identifier,
  itemLink,
  NOTHING,
  nodeLink,
  panel,
  relativeTime,
  secretLinks,
} from '../html/parts.ts'
import { MASK } from '../masked-programs.ts'
import type { Task, Work } from '../ports.ts'
import type { View, ViewContext } from '../view.ts'

const FAILED_STATES = ['failed', 'rejected', 'orphaned']
const WAITING_STATES = ['new', 'pending', 'assigned', 'accepted', 'preparing', 'ready', 'starting']

const EXIT_CODE_MEANINGS: ReadonlyMap<number | null, string> = new Map([
  [126, 'the command cannot be executed'],
  [127, 'the command was not found'],
  [137, 'killed, perhaps because memory ran out'],
])

export const hasFailed = ({ state }: Pick<Task, 'state'>): boolean => FAILED_STATES.includes(state)

export function stateOf({ state, nodeState }: Task): string {
  if (WAITING_STATES.includes(state)) return 'waiting'
  // Nobody knows whether the task of an absent node still runs.
  return state === 'running' && nodeState !== undefined ? 'unknown' : state
}

/** The beginning of a word that can only be a path. Any other character may begin an argument, a value or a login. */
const PATH_START = /^(?!-)[\p{L}\p{M}\p{N}_.+@~/-]*/u

/** A user may give a whole shell command as the program, such as `PGPASSWORD=x psql`. */
function formatProgram(word: string): string {
  if (word === MASK) return word
  const [path = ''] = PATH_START.exec(word) ?? []
  return hideCredentials(path === word ? path : `${path}...`)
}

/** Names what runs. Arguments and the input of a function are left out, because they can hold credentials. */
export function formatWork({ image, handler, command: [program] }: Work): string {
  if (image !== undefined) return image
  if (program !== undefined) return formatProgram(program)
  return handler === undefined ? 'unnamed function' : `${handler}()`
}

/** Says why a task has failed or waits. The message of any other task is left out, because it is the task's result. */
export function formatReason(task: Task): string | null {
  const { state, nodeState, message, exitCode } = task
  if (state === 'orphaned') return 'Its node was removed before the task ended.'
  if (nodeState !== undefined) return `Its node is ${nodeState === 'unknown' ? 'not connected' : nodeState}.`
  const said = message === state ? '' : message
  if (!hasFailed(task)) return stateOf(task) === 'waiting' && said !== '' ? said : null
  const code = exitCode === null || said.includes(String(exitCode)) ? '' : `exit code ${exitCode}`
  const parts = [said, code, EXIT_CODE_MEANINGS.get(exitCode) ?? ''].filter((part) => part !== '')
  return parts.join('; ') || 'The node has given no reason.'
}

function renderReason(task: Task): Content {
  const reason = formatReason(task)
  return reason === null ? NOTHING : [reason, task.state === 'failed' && command`task logs ${task.id}`]
}

/** Makes a list of tasks, the newest first. */
export function renderTasks(
  context: ViewContext,
  tasks: readonly Task[],
  { isMain = false, without }: { readonly isMain?: boolean; readonly without?: 'Node' } = {},
): Markup {
  const columns: Readonly<Record<string, (task: Task) => Content>> = {
    Task: (task) => [
      task.service === undefined ? html`<b>${formatWork(task)}</b>` : itemLink(context, 'services', task.service),
      detail(itemLink(context, 'tasks', task.id, identifier(task.id))),
    ],
    State: (task) => badge(stateOf(task)),
    Node: ({ nodeId, host }) => nodeLink(context, nodeId, host),
    Secrets: ({ secrets }) => secretLinks(context, secrets),
    Created: ({ createdAt }) => relativeTime(createdAt, context.now),
    Reason: renderReason,
  }
  return renderList(context, {
    noun: 'tasks',
    isMain,
    items: tasks.toSorted((a, b) => b.createdAt - a.createdAt),
    columns: Object.fromEntries(Object.entries(columns).filter(([heading]) => heading !== without)),
    textsOf: (task) => [
      ...[task.service ?? formatWork(task), stateOf(task), task.host, formatReason(task)],
      ...task.secrets.map(({ name }) => name),
    ],
    idsOf: ({ id, nodeId }) => [id, nodeId],
    stateOf,
    empty: 'There are no tasks.',
  })
}

export async function showTasks(context: ViewContext): Promise<View> {
  const tasks = await context.manager.tasks.list()
  return {
    title: 'Tasks',
    summary: `${formatCount(tasks.length, 'task')}, the newest first.`,
    content: panel(renderTasks(context, tasks, { isMain: true })),
  }
}
