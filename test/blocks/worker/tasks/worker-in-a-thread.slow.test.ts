import { describe, it } from 'vitest'
import { requires } from '../../../support/probes.ts'
import { expectEndOfProgram, MACHINES } from '../processes/thread-host.ts'

const WORKER = `const { memoryStore, openCa, openIdentity } = await import('leastwise/identity/node')
  const { dangerouslyWriteSecretsToDisk, openSecrets, receiveSecrets } = await import('leastwise/secrets/node')
  const { generateUnlockKey, openJoinTokens } = await import('leastwise/tokens/node')
  const shared = { store: memoryStore(), unlockKey: generateUnlockKey() }
  const ca = await openCa(shared)
  const tokens = await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle })
  const secrets = await openSecrets({ ...shared, ca })
  const server = (await openIdentity({ store: memoryStore(), ca })).serveHttps({ tokens, secrets })
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { token } = await tokens.create({ role: 'worker' })
  const identity = await openIdentity({ store: memoryStore(), url: 'https://127.0.0.1:' + server.address().port, token })
  await secrets.grant({ taskId: 'job', nodeId: identity.nodeId, files: {} })
  fs.mkdirSync(tmpfs, 0o755)
  const run = (task) => task.start(command[0], command.slice(1))
  await receiveSecrets({ identity, run, tmpfs, [dangerouslyWriteSecretsToDisk]: true })`

/** On Linux, the SDK starts no program without isolation. */
const machines = MACHINES.filter(({ level, platform }) => level !== 'directory' || platform !== 'linux')

describe.each(machines)('a program of task.start in a thread, $name', (machine) => {
  it.each(['thread', 'process'] as const)('ends with the %s', requires(...machine.needs), async (end) => {
    await expectEndOfProgram(WORKER, machine, end)
  })
})
