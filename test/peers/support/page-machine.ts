import { openPageShell, type PageShell } from '../../docs/page-shell.ts'
import { runCommand } from '../../docs/run-page.ts'

const NAMESPACES = ['--net', '--mount', '--uts', '--ipc', '--pid', '--fork', '--mount-proc', '--kill-child']

/** Opens a shell with a network, mounts and processes of its own, so that a page runs with the addresses that it shows. */
export async function openPageMachine(commandLimitMs?: number): Promise<PageShell> {
  const shell = openPageShell(['unshare', ...NAMESPACES], commandLimitMs)
  try {
    await runCommand(shell, { line: 0, command: '. "$REPOSITORY/test/peers/support/page-machine.sh"', shown: '' })
    return shell
  } catch (error) {
    await shell[Symbol.asyncDispose]()
    throw error
  }
}
