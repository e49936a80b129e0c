// Runs one of the operator's commands. It changes the shared state directly, so it needs no replica.
import { changePassword, deploy, restart, rotateRoot } from './commands.mjs'
import { openState } from './state.mjs'

const USAGE = 'usage: node operator.mjs deploy VERSION | change-password | rotate-root | restart TASK'
const COMMANDS = new Map([
  ['deploy', deploy],
  ['change-password', changePassword],
  ['rotate-root', rotateRoot],
  ['restart', restart],
])

const [name, ...args] = process.argv.slice(2)
try {
  const command = COMMANDS.get(name)
  if (command === undefined) throw new Error(USAGE)
  await using state = await openState()
  console.log(await command(state, ...args))
} catch (error) {
  console.error(error.message)
  process.exitCode = 1
}
