import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import type { RequestOptions } from 'node:https'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import type { Identity } from 'leastwise/identity/node'
import { memoryStore, openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { describe, expect, it } from 'vitest'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'
import { newKey, openHost, post } from '../machine/host.ts'
import { closedAtEnd, serve } from '../machine/support.ts'
import { addNode, fileOf, openCluster, readAnswer, startReceiver } from './support.ts'

const VALUE = 'marmalade-otter'

/** A manager with the route of the manual, and a worker of the zone `pay` that has a task. */
async function setUp() {
  const host = await openHost()
  const secrets = closedAtEnd(await openSecrets({ store: memoryStore(), unlockKey: generateUnlockKey(), ca: host.ca }))
  const url = await serve(host.manager, async (incoming) => {
    const { after } = (await json(incoming)) as { after: string }
    return await secrets.assignments(host.manager.peerOf(incoming, 'worker'), after)
  })
  const worker = await host.join({ zone: 'pay' })
  await secrets.put('card', VALUE, { zones: ['pay'] })
  await secrets.grant({ taskId: 'bill', nodeId: worker.nodeId, files: { card: 'card' } })
  const receive = (identity: Identity, from = url) =>
    startReceiver({ identity, ask: async (after, via) => await post(from, via, { after }) })
  return { ...host, secrets, url, worker, receive }
}

describe('the blocks for secrets', () => {
  it('give nothing to an external caller that names a node', async () => {
    const { ca, url, worker } = await setUp()
    const via: RequestOptions = { ca: ca.trustBundle, checkServerIdentity: () => undefined }
    await expect(post(url, via, { nodeId: worker.nodeId, clusterId: ca.clusterId })).rejects.toThrow('PEER_UNKNOWN')
  })

  it('give nothing to an internal caller with a certificate of another CA for the same id', async () => {
    const [{ secrets, url, worker }, other] = [await setUp(), await openHost()]
    const { key, csr } = await newKey()
    const cert = await other.ca.sign(csr, { nodeId: worker.nodeId, role: 'worker', zone: 'pay' })
    await expect(post(url, { key, cert, rejectUnauthorized: false })).rejects.toThrow('PEER_UNTRUSTED')
    await expect(secrets.assignments({ nodeId: worker.nodeId, clusterId: other.ca.clusterId })).rejects.toThrow(
      TypeError,
    )
  })

  it('take no task from a man in the middle, even if it is a member', async () => {
    const [{ secrets, worker, join, receive }, other] = [await setUp(), await openHost()]
    const [recorded, calls] = [await secrets.assignments(worker), [] as unknown[]]
    for (const impostor of [other.manager, await join()]) {
      const url = await serve(impostor, async (incoming) => (calls.push(incoming), recorded))
      const { errors, runs, stop, ended } = receive(worker, url)
      await until('the refusal', () => errors.length > 0)
      stop.abort()
      expect([await ended, runs, calls]).toEqual(['stopped', [], []])
    }
  })

  it('give a malicious worker no secret of another node or zone, and none after its eviction', async () => {
    const { ca, secrets, url, worker, join, receive } = await setUp()
    const { tag } = readAnswer(await secrets.assignments(worker), worker)
    for (const thief of [await join({ zone: 'pay' }), await join({ zone: 'web' })])
      for (const after of [tag, { nodeId: worker.nodeId }, null, 7]) {
        const answer = await post(url, thief.clientOptions(), { after, nodeId: worker.nodeId, zone: 'pay' })
        expect(readAnswer(answer, thief)).toMatchObject({ values: 0 })
      }
    const { started, ended } = receive(worker)
    const task = await started(0)
    expect(fileOf(task, 'card')).toBe(VALUE)
    await ca.evict(worker.nodeId)
    await secrets.put('card', 'the next value')
    expect([await ended, existsSync(task.directory)]).toEqual(['evicted', false])
    await expect(post(url, worker.clientOptions())).rejects.toThrow('PEER_EVICTED')
  })

  it('give a malicious worker no value that was put between its eviction and the answer', async () => {
    const { ca, secrets, table, unlockKey } = await openCluster()
    const node = await addNode(ca)
    await secrets.put('card', VALUE)
    await secrets.grant({ taskId: 't', nodeId: node.nodeId, files: { card: 'card' } })
    let duringRead = async (): Promise<void> => undefined
    const read: typeof table.store.read = async (...given) =>
      await duringRead().then(async () => await table.store.read(...given))
    await using slow = await openSecrets({ store: { ...table.store, read }, unlockKey, ca })
    duringRead = async () => {
      duringRead = async () => undefined
      await ca.evict(node.nodeId)
      await secrets.put('card', 'the next value')
    }
    expect(readAnswer(await slow.assignments(node), node).values).toBe(0)
  })

  it('let a malicious manager write no file outside the directory of a task, and give the host no unsafe task id', async () => {
    const { secrets, worker } = await setUp()
    const [answer, outside] = [await secrets.assignments(worker), tempDir()]
    const forgeries = [
      ['"target\\":\\"card', `"target\\":\\"../../../../..${outside}/card`, 'REFERENCE_INVALID'],
      ['"taskId\\":\\"bill', '"taskId\\":\\"$(reboot)', 'ASSIGNMENT_INVALID'],
      [`{"nodeId":"${worker.nodeId}`, '{"nodeId":"another', 'ASSIGNMENT_INVALID'],
    ] as const
    for (const [text, forged, code] of forgeries) {
      expect(answer).toContain(text)
      const { errors, runs, stop, ended } = startReceiver({
        identity: worker,
        ask: async () => answer.replace(text, () => forged),
      })
      await until('the refusal', () => errors.length > 0)
      stop.abort()
      expect([await ended, errors[0]?.code, runs, readdirSync(outside)]).toEqual(['stopped', code, [], []])
      expect(errors[0]?.stack).not.toContain(Buffer.from(VALUE).toString('base64'))
    }
  })

  it('show the thief of a disk or a store no name and no value, and refuse a changed copy', async () => {
    const { ca, secrets, table, unlockKey } = await openCluster()
    const directory = tempDir()
    const [onDisk, path] = [await openSecrets({ directory, unlockKey, ca }), join(directory, 'secrets.state')]
    for (const each of [secrets, onDisk]) await each.put('quince', VALUE).then(each.close)
    const file = readFileSync(path, 'latin1')
    const decoded = file.split(/\s/).map((word) => Buffer.from(word, 'base64'))
    const stolen = Buffer.concat([...table.written, ...decoded]).toString('latin1')
    for (const text of ['quince', VALUE, Buffer.from(VALUE).toString('base64')])
      expect(stolen + file).not.toContain(text)

    const places = [{ directory }, { store: table.store }]
    for (const place of places)
      await expect(openSecrets({ ...place, ca, unlockKey: generateUnlockKey() })).rejects.toThrowCode(
        'KEY_FILE_WRONG_KEY',
      )
    writeFileSync(
      path,
      file.replace(/.(?=.{40}\n$)/, (letter) => (letter === 'A' ? 'B' : 'A')),
    )
    table.rows.set('secrets', table.rows.get('secrets')!.slice(1))
    for (const place of places)
      await expect(openSecrets({ ...place, ca, unlockKey })).rejects.toThrowCode('STATE_FILE_DAMAGED')
  })
})
