import { createNotifier, type Notifier } from '@leastwise/base'
import {
  checkArgument,
  HANDLER_LABEL,
  HANDLER_NAME_RULE,
  isHandlerName,
  MAX_HANDLER_NAMES_CHARS,
  SPEC_LABEL,
  UNNAMED_HANDLER,
} from '@leastwise/contract'
import type { Task } from '@leastwise/swarm'
import type { TaskHandler } from './task-handler.ts'

/** The functions that an application has registered with `node.run`. A function is never unregistered. */
export interface HandlerRegistry {
  /** Validates the arguments of `node.run`, and registers the function. */
  readonly add: (...given: readonly unknown[]) => void
  readonly byName: ReadonlyMap<string, TaskHandler>
  /** Notifies after each registration of a task function. */
  readonly added: Notifier
}

export function createHandlerRegistry(): HandlerRegistry {
  const byName = new Map<string, TaskHandler>()
  const added = createNotifier()
  let chars = 0
  return {
    byName,
    added,
    add: (first, second) => {
      const isNamed = typeof first === 'string' && second !== undefined
      const [name, handler] = isNamed ? [first, second] : [UNNAMED_HANDLER, first]
      checkArgument('node.run', 'handler', handler, 'a function')
      if (isNamed && !isHandlerName(name)) throw new TypeError(`node.run: the name has ${HANDLER_NAME_RULE}`)
      if (byName.has(name))
        throw new TypeError(`node.run: the node has a handler ${isNamed ? `named ${name} ` : ''}already`)
      if (chars + name.length + 2 > MAX_HANDLER_NAMES_CHARS)
        throw new RangeError(
          `node.run: the names of a node's functions have at most ${MAX_HANDLER_NAMES_CHARS} characters`,
        )
      chars += name.length + 2
      byName.set(name, handler as TaskHandler)
      added.notify()
    },
  }
}

/** Returns the name of the function that runs a task; null if the task runs no function. */
export const handlerNameOf = ({ container: { labels } }: Task): string | null =>
  labels[HANDLER_LABEL] ?? (labels[SPEC_LABEL] === undefined ? null : UNNAMED_HANDLER)
