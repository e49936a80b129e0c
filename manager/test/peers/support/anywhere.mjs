// What has to work on each system and runtime. The caller passes the package, so that Jest can load it in its own way.
import { once } from 'node:events'
import { createServer as createPlainServer, get as plainGet } from 'node:http'
import { createServer, get } from 'node:https'
import { join } from 'node:path'

const codeOf = (opening) =>
  opening.then(
    () => 'opened',
    (error) => error.code,
  )

export async function useJournal({ createUnlockKey, openJournal }, directory) {
  const options = { directory: join(directory, 'journal'), initial: [], evolve: (all, one) => [...all, one] }
  const first = await openJournal(options)
  await first.append(structuredClone({ seen: new Map([['a', new Set([new Date(5)])]]) }))
  const twice = await codeOf(openJournal(options))
  const unlockKey = createUnlockKey()
  await first.lock({ unlockKey })
  await first.append('locked')
  await first.close()
  const second = await openJournal({ ...options, unlockKey })
  const [{ seen }, last] = second.state
  await second.close()
  return { twice, time: [...seen.get('a')][0].getTime(), last }
}

/** Returns the role that a service of `callee` sees when `caller` calls it. */
async function callService(callee, caller) {
  const server = createServer(callee.tls.serverOptions(), (request, response) => {
    response.end(callee.tls.peerOf(request).role)
  })
  callee.tls.serve(server, { admit: (peer) => peer !== null })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const agent = caller.tls.agent({ role: 'manager' })
  const [response] = await once(get({ host: '127.0.0.1', port: server.address().port, agent }), 'response')
  const [role] = await once(response, 'data')
  agent.destroy()
  server.close()
  return String(role)
}

/** A node behind the application's own port proves a request, and reads a secret without a task. */
export async function useOnePort({ openManager, openNode }, directory) {
  const server = createPlainServer()
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const origin = `http://127.0.0.1:${server.address().port}`
  const manager = await openManager({ directory: join(directory, 'web'), url: `${origin}/leastwise` })
  manager.http.attach(server)
  server.on('request', (request, response) => {
    void manager.http.peerOf(request).then((peer) => response.end(peer?.zone))
  })
  await manager.secrets.create({ name: 'password', value: 'correct horse' })
  await manager.secrets.grant('password', { zone: 'agents' })
  const { token } = await manager.tokens.create({ role: 'worker', zone: 'agents' })
  const node = await openNode({ directory: join(directory, 'agent'), managers: [manager.address], token })
  // Under Wine, Node's own `fetch` cannot connect.
  const headers = await node.http.headers({ method: 'GET', url: `${origin}/jobs` })
  const [response] = await once(plainGet(`${origin}/jobs`, { headers, agent: false }), 'response')
  const zone = String(await once(response, 'data'))
  const secret = String(await node.secrets.get('password'))
  await node.close()
  await manager.close()
  server.close().closeAllConnections()
  return { zone, secret }
}

export async function useCluster({ createUnlockKey, openManager, openNode }, directory) {
  const managerOptions = { directory: join(directory, 'manager'), listen: '127.0.0.1:0' }
  let manager = await openManager(managerOptions)
  const { token } = await manager.tokens.create({ role: 'worker' })
  const nodeOptions = { directory: join(directory, 'node'), managers: [manager.address] }
  const first = await openNode({ ...nodeOptions, token })
  const twice = [await codeOf(openManager(managerOptions)), await codeOf(openNode(nodeOptions))]
  await manager.secrets.create({ name: 'password', value: 'correct horse' })
  const unlockKey = createUnlockKey()
  await manager.autolock.on({ unlockKey })
  await manager.backup(join(directory, 'backup'))
  await first.close()
  await manager.close()

  manager = await openManager({ ...managerOptions, listen: manager.address, unlockKey })
  const node = await openNode(nodeOptions)
  node.run((task) => ({ message: task.secret('password').toString().toUpperCase() }))
  const run = async (task) => {
    const { id } = await manager.tasks.create({ nodeId: node.id, ...task })
    return await manager.tasks.ended(id)
  }
  const { message } = await run({ spec: {}, secrets: { password: 'password' } })
  const program = await run({ command: [process.execPath, '--version'] })
  const ending = program.state === 'complete' ? program.state : `${program.state} ${program.message}`
  const role = await callService(manager, node)
  await manager.nodes.evict(node.id)
  const end = await node.closed
  await manager.close()
  return { twice, isSameNode: node.id === first.id, message, program: ending, role, end }
}
