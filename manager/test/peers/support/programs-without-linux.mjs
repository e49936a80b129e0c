// What programs do on a system that is no Linux; prints what they have seen. The argument is a directory of its own.
import { once } from 'node:events'
import { createServer, get } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import {
  createUnlockKey,
  dangerouslyWriteSecretsToDisk,
  openJournal,
  openManager,
  openNode,
  runWithSecrets,
} from 'leastwise'

const directory = process.argv[2]
const seen = {}

const journalOptions = { directory: join(directory, 'journal'), initial: 0, evolve: (sum, amount) => sum + amount }
const journal = await openJournal(journalOptions)
await journal.append(5)
const unlockKey = createUnlockKey()
await journal.lock({ unlockKey })
await journal.close()
const again = await openJournal({ ...journalOptions, unlockKey })
seen.journal = again.state
await again.close()

const count = { initial: 0, decide: (_state, by) => [by], evolve: (state, by) => state + by }
const managerOptions = { directory: join(directory, 'manager'), listen: '127.0.0.1:0', state: { count } }
const first = await openManager(managerOptions)
await first.commit('count', 2)
await first.close()
const manager = await openManager(managerOptions)
seen.state = manager.state('count')

const joinAs = async (zone, more = {}) => {
  const { token } = await manager.tokens.create({ role: 'worker', zone })
  return await openNode({ directory: join(directory, zone), managers: [manager.address], token, ...more })
}
const api = await joinAs('api')
const web = await joinAs('web', { [dangerouslyWriteSecretsToDisk]: true })
const server = createServer(api.tls.serverOptions(), (request, response) => {
  response.end(api.tls.peerOf(request).zone)
})
api.tls.serve(server, { admit: (peer) => peer?.zone === 'web' })
server.listen(0, '127.0.0.1')
await once(server, 'listening')
seen.service = await new Promise((resolve, reject) => {
  get({ port: server.address().port, agent: web.tls.agent({ zone: 'api' }) }, (response) => {
    resolve(text(response))
  }).on('error', reject)
})
server.close()

await manager.secrets.create({ name: 'db-password', value: 'correct horse' })
for (const node of [api, web]) {
  node.run(async (task) => {
    // The value itself would be masked.
    if (task.spec.reads) return { message: task.secret('password').toString().toUpperCase() }
    const { code, stdout } = await task.spawn('sh', ['-c', 'wc -c <"$LEASTWISE_SECRETS_DIR/password"'])
    return { exitCode: code, message: stdout.trim() }
  })
  const secrets = { password: 'db-password' }
  for (const reads of [false, true]) {
    const task = await manager.tasks.create({ nodeId: node.id, spec: { reads }, secrets })
    const { state, message } = await manager.tasks.ended(task.id)
    seen[`${reads ? 'handler' : 'program'} on ${node === api ? 'api' : 'web'}`] = `${state} ${message}`
  }
}

const command = ['sh', '-c', 'test "$(cat "$LEASTWISE_SECRETS_DIR/password")" = x']
seen.refused = await runWithSecrets({ password: 'x' }, command).catch(({ code }) => code)
seen.onDisk = await runWithSecrets({ password: 'x' }, command, { [dangerouslyWriteSecretsToDisk]: true })

for (const each of [api, web, manager]) await each.close()
process.stdout.write(JSON.stringify(seen))
