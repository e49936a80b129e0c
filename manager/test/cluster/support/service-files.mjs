// Makes the files of a service as a worker does, and leaves nothing open.
import { once } from 'node:events'
import { cpSync } from 'node:fs'
import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { dangerouslyWriteSecretsToDisk, openSecrets, receiveSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'

export async function writeServiceFiles(directory) {
  const shared = { store: memoryStore(), unlockKey: generateUnlockKey() }
  await using ca = await openCa(shared)
  await using tokens = await openJoinTokens({ ...shared, trustBundle: ca.trustBundle })
  await using secrets = await openSecrets({ ...shared, ca })
  await using identity = await openIdentity({ store: memoryStore(), ca })
  await using server = identity.serveHttps({ tokens, secrets })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { token } = await tokens.create({ role: 'worker' })
  const url = `https://127.0.0.1:${server.address().port}`
  await using worker = await openIdentity({ store: memoryStore(), url, token })
  await secrets.grant({ taskId: 'web', nodeId: worker.nodeId, files: {}, service: 'web' })

  const stop = new AbortController()
  function run(task) {
    cpSync(`${task.directory}/`, directory, { recursive: true, dereference: true })
    stop.abort()
  }
  await receiveSecrets({ identity: worker, run, signal: stop.signal, [dangerouslyWriteSecretsToDisk]: true })
}
