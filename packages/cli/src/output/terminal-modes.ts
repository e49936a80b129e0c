// An import of `node:fs` would also load its promises.
const { closeSync, fstatSync } = process.getBuiltinModule('node:fs')

function closeTerminals(): void {
  for (const fd of [0, 1, 2]) if (fstatSync(fd).isCharacterDevice()) closeSync(fd)
}

/**
 * At its exit, Node sets the modes of the terminal to those that it has found at its start. That undoes the changes of
 * a pager or a password prompt on the same terminal. Node skips a closed descriptor, so the terminal is closed first.
 * Call this function after all other listeners of `exit` were added, because they may still print.
 */
export function keepTerminalModesAtExit(): void {
  process.once('exit', closeTerminals)
  // Node prints an uncaught error after the listeners of `exit`.
  process.once('uncaughtExceptionMonitor', () => process.off('exit', closeTerminals))
}
