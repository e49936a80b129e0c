import { asError, errorCodeOf } from '@leastwise/base'
import { removeDeadLinks } from './dead-links.ts'
import { type Reply, renderPage, type Section } from './html/document.ts'
import { html } from './html/markup.ts'
import { panel } from './html/parts.ts'
import { withMaskedPrograms } from './masked-programs.ts'
import type { View, ViewContext } from './view.ts'
import { showAudit } from './views/audit.ts'
import { showNode } from './views/node.ts'
import { showNodes } from './views/nodes.ts'
import { showOperators } from './views/operators.ts'
import { showOverview } from './views/overview.ts'
import { showSecret } from './views/secret.ts'
import { showSecrets } from './views/secrets.ts'
import { showService, showServices } from './views/services.ts'
import { showTask } from './views/task.ts'
import { showTasks } from './views/tasks.ts'
import { showTokens } from './views/tokens.ts'

interface Route extends Section {
  readonly showAll: (context: ViewContext) => Promise<View>
  readonly showOne?: (context: ViewContext, name: string) => Promise<View | undefined>
  /** Whether a page of the section lists tasks or services. */
  readonly showsPrograms?: boolean
  /** The section exists only if the manager has this member. */
  readonly needs?: 'audit' | 'operators'
}

const ROUTES: readonly Route[] = [
  { path: '', label: 'Overview', showAll: showOverview },
  { path: 'nodes', label: 'Nodes', showAll: showNodes, showOne: showNode, showsPrograms: true },
  { path: 'secrets', label: 'Secrets', showAll: showSecrets, showOne: showSecret, showsPrograms: true },
  { path: 'services', label: 'Services', showAll: showServices, showOne: showService, showsPrograms: true },
  { path: 'tasks', label: 'Tasks', showAll: showTasks, showOne: showTask, showsPrograms: true },
  { path: 'tokens', label: 'Joining', showAll: showTokens },
  { path: 'operators', label: 'Operators', showAll: showOperators, needs: 'operators' },
  { path: 'audit', label: 'Audit', showAll: showAudit, needs: 'audit' },
]

/** A section, and optionally the id or name of one of its items. No id or name has a character that needs escaping. */
const ROUTE_PATTERN = /^\/?([a-z]*)(?:\/([\w.-]+))?\/?$/

const messageView = (title: string, text: string): View => ({ title, content: panel(html`<p>${text}</p>`) })

const NOT_FOUND_VIEW = messageView('Not found', 'This page does not exist. Its item may have been removed.')

/** Makes the page of a route. A refusal of the manager becomes a page too. */
export async function renderRoute(route: string, context: ViewContext): Promise<Reply> {
  const [, path, name] = ROUTE_PATTERN.exec(route) ?? []
  const sections = ROUTES.filter(({ needs }) => needs === undefined || context.manager[needs] !== undefined)
  const found = sections.find((one) => one.path === path)
  const reply = async (status: number, view: View): Promise<Reply> =>
    await renderPage(status, view, { ...context, sections, current: found })
  try {
    const masked =
      found?.showsPrograms === true ? { ...context, manager: withMaskedPrograms(context.manager) } : context
    const view = await (name === undefined ? found?.showAll(masked) : found?.showOne?.(masked, name))
    if (view === undefined) return await reply(404, NOT_FOUND_VIEW)
    // The overview names only items of the current status, and has to work while lists get no answer.
    if (path === '') return await reply(200, view)
    const content = await removeDeadLinks(context.manager, view.content, name === undefined ? path : undefined)
    return await reply(200, { ...view, content })
  } catch (error) {
    const code = errorCodeOf(error)
    if (code === null) throw error
    if (code === 'NOT_FOUND') return await reply(404, NOT_FOUND_VIEW)
    return await reply(503, messageView('The manager gives no answer', `${code}: ${asError(error).message}`))
  }
}
