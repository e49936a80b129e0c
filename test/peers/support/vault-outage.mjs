// A server with the signer of examples/recipes/vault.md, whose Vault is paused by a signal.
// Arguments: the pid of Vault, and a project with the last release. With `worker`, this is one of its two workers.
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, readFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { generateUnlockKey, memoryStore, openCa, openIdentity, systemClock } from 'leastwise/identity/node'
import { openSecrets, receiveSecrets } from 'leastwise/secrets/node'
import { openJoinTokens } from 'leastwise/tokens/node'

async function runWorker(url, token) {
  const identity = await openIdentity({ store: memoryStore(), url, token })
  const stop = new AbortController()
  process.once('disconnect', () => stop.abort()).send(identity.nodeId)
  await receiveSecrets({
    identity,
    signal: stop.signal,
    run: async ({ directory, signal }) => {
      process.send(readFileSync(`${directory}/value`, 'utf8'))
      await once(signal, 'abort')
    },
    onError: ({ code }) => process.connected && process.send(String(code)),
  })
  await identity.close()
}

async function runServer(vaultPid, formerProject) {
  const { vaultSigner } = await import('./vault-signer.mjs')
  // The CA begins in the past, so that its lists can grow old while the workers keep the real time.
  let behindMs = 2 * 3_600_000
  const clock = { now: () => Date.now() - behindMs, sleep: systemClock.sleep }
  const shared = { store: memoryStore(), unlockKey: generateUnlockKey() }
  const ca = await openCa({ ...shared, clock, key: await vaultSigner('shop-root', 1) })
  const tokens = await openJoinTokens({ ...shared, trustBundle: ca.trustBundle })
  const secrets = await openSecrets({ ...shared, ca })
  const me = await openIdentity({ store: memoryStore(), ca })
  const server = me.serveHttps({ tokens, secrets }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const [workers, warnings] = [[], []]
  process.on('warning', ({ message }) => warnings.push(message))

  copyFileSync(process.argv[1], `${formerProject}/worker.mjs`)
  for (const program of [process.argv[1], `${formerProject}/worker.mjs`]) {
    const { token } = await tokens.create({ role: 'worker' })
    const child = fork(program, ['worker', `https://127.0.0.1:${server.address().port}`, token])
    const [[nodeId], heard] = [await once(child, 'message'), new Set()]
    workers.push({ child: child.on('message', (message) => heard.add(message)), nodeId, heard })
  }
  const grant = async (name) => {
    await secrets.put(name, name)
    for (const { nodeId } of workers) await secrets.grant({ taskId: name + nodeId, nodeId, files: { value: name } })
  }
  const untilBothSay = async (message) => {
    for (let left = 1800; !workers.every(({ heard }) => heard.has(message)); left -= 1) {
      assert.ok(left > 0, `no ${message} in ${workers.map(({ heard }) => [...heard]).join(' and ')}`)
      await pause(50)
    }
  }
  await grant('before')
  await untilBothSay('before')

  process.kill(vaultPid, 'SIGSTOP')
  try {
    behindMs = 0
    await grant('during')
    await untilBothSay('during')
    assert.match(warnings.join(), /gives its last list/)

    for (const { heard } of workers) heard.clear()
    await ca.evict('e'.repeat(25))
    await grant('evicted')
    await untilBothSay('MANAGER_UNREACHABLE')
    assert.ok(workers.every(({ heard }) => !heard.has('evicted')))
  } finally {
    process.kill(vaultPid, 'SIGCONT')
  }
  await untilBothSay('evicted')

  for (const { child } of workers) await Promise.all([once(child, 'exit'), child.disconnect()])
  server.close()
  for (const block of [me, secrets, tokens, ca]) await block.close()
  console.log('passed')
}

const [first, ...others] = process.argv.slice(2)
await (first === 'worker' ? runWorker(...others) : runServer(Number(first), ...others))
