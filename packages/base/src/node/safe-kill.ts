import type { ChildProcess } from 'node:child_process'

/**
 * Makes `kill` do nothing for a child that could not start. Until its `error` event, Node would signal an uninitialized
 * pid: another process, or with 0 the application's whole group. The option `signal` of `spawn` calls `kill` too.
 */
export function withSafeKill<Child extends ChildProcess>(child: Child): Child {
  if (child.pid === undefined) child.kill = () => false
  return child
}
