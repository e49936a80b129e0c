// An import of `node:fs` would also load its promises.
const { closeSync, fstatSync, readFileSync } = process.getBuiltinModule('node:fs')

function isInForeground(): boolean {
  try {
    const stat = readFileSync('/proc/self/stat', 'latin1')
    const [, , group, , , foregroundGroup] = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    return group === foregroundGroup
  } catch {
    return false
  }
}

/**
 * Whether no pager or prompt shares the terminal with this process. A background command of a script stays in the
 * foreground's process group, but reads `/dev/null`.
 */
export function hasTerminalAlone(): boolean {
  if (!process.stdout.isTTY) return false
  const input = fstatSync(0)
  return (!input.isCharacterDevice() || input.rdev === fstatSync(1).rdev) && isInForeground()
}

/**
 * At its exit, Node sets the modes of the terminal to those that it has found at its start. That undoes the changes of
 * a pager or a password prompt on the same terminal. Node skips a closed descriptor, so the terminal is closed first.
 * Call this function after all other listeners of `exit` were added, because they may still print.
 *
 * @param mayRestore - Lets Node restore the modes if this process still has the terminal alone.
 */
export function keepTerminalModesAtExit(mayRestore: boolean): void {
  const closeTerminals = (): void => {
    if (mayRestore && hasTerminalAlone()) return
    for (const fd of [0, 1, 2]) if (fstatSync(fd).isCharacterDevice()) closeSync(fd)
  }
  process.once('exit', closeTerminals)
  // Node prints an uncaught error after the listeners of `exit`.
  process.once('uncaughtExceptionMonitor', () => process.off('exit', closeTerminals))
}
