import { expect } from 'vitest'
import { BUILDS } from '../../../cluster/support/join-rule-rig.ts'
import { OPERATIONS, prepare } from './operation-calls.ts'
import type { openOperatorRig } from './operator-rig.ts'

type Rig = Awaited<ReturnType<typeof openOperatorRig>>

/** Each name, label and text of the other zone contains this word. */
export const MARK = 'zebra'

/** Gives another zone one thing of each kind, with warnings and a condition. Returns its ids and the pattern for all. */
export async function addOtherZone({ manager, issue, joinWith }: Rig) {
  const zone = MARK
  const team = await issue('zebra-admin', { zone })
  const token = await team.tokens.create({ role: 'worker', uses: 2 })
  const [agent, leaver] = [await joinWith(token), await joinWith(token)]
  await manager.nodes.evict(leaver.id)
  await manager.nodes.label(agent.id, { set: { herd: MARK } })
  agent.run('zebra-work', () => ({ message: 'zebra result' }))
  const secret = await team.secrets.create({ name: 'zebra-key', value: 'zebra value', labels: { herd: MARK } })
  for (const name of ['a', 'b', 'c']) await team.secrets.create({ name: `${name}-zebra`, value: 'unused' })
  const work = { handler: 'zebra-work', spec: { herd: MARK }, secrets: { key: 'zebra-key' } }
  const task = await team.tasks.create({ ...work, key: 'taken' }, { readyWithinMs: 20_000 })
  await team.tasks.ended(task.id)
  await team.secrets.grant('zebra-key', { zone })
  await team.services.apply({ ...work, name: 'zebra-web', replicas: 0 })
  await team.identities.grant({ service: 'zebra-web', zone })
  await manager.joinRules.create({ ...BUILDS, name: 'zebra-builds', zone })
  await expect(team.tokens.create({ role: 'manager' })).rejects.toThrowCode('NOT_ALLOWED')
  const marks = new RegExp([MARK, team.id, token.id, agent.id, leaver.id, secret.id, task.id].join('|'))
  return { marks, nodeId: agent.id, secretId: secret.id, taskId: task.id, tokenId: token.id }
}

/** The operations that an operator of a zone has, and that are about all zones. */
const ABOUT_ALL_ZONES =
  'audit/export ca/issuers metrics node/evictions root/status root/wait secret/receipts trust/publication'

/** Calls each operation with `ownZoneOnly`, and searches each answer and each error for the other zone. */
export async function expectNoOtherZone(options: Parameters<typeof prepare>[1] = {}): Promise<void> {
  const prepared = await prepare({ zone: 'api', ownZoneOnly: true }, options)
  const { manager, reads, inZone, others, answerOf } = prepared
  const { marks, ...foreign } = await addOtherZone(prepared)
  const ask = async (path: string, input: object): Promise<{ readonly code?: string; readonly message?: string }> => {
    const answer = await answerOf(path, input)
    expect(JSON.stringify(answer), path).not.toMatch(marks)
    return answer as object
  }
  const codesOf = async (calls: Readonly<Record<string, object>>): Promise<Record<string, string>> => {
    const codes: Record<string, string> = {}
    for (const [path, input] of Object.entries(calls)) {
      const { code } = await ask(path, input)
      if (code !== undefined) codes[path] = code
    }
    return codes
  }

  // Each list has the own zone, with the fields that any other operator gets.
  const ofApi = { zone: 'api' }
  expect(await answerOf('secret/ls', {})).toEqual([manager.secrets.list(ofApi)])
  expect(await answerOf('service/ls', {})).toEqual([manager.services.list(ofApi)])
  expect(await answerOf('task/ls', {})).toEqual([manager.tasks.list().filter(({ id }) => id !== foreign.taskId)])
  expect(await answerOf('token/ls', {})).toEqual([manager.tokens.list().filter(({ zone }) => zone === 'api')])
  expect(await answerOf('node/ls', {})).toEqual([manager.nodes.list(ofApi)])
  expect(await ask('status', { cluster: true })).toMatchObject([
    {
      cluster: {
        warnings: [{ kind: 'secrets-unused', count: 1, some: ['key'] }],
        tasks: [{ count: 1 }],
        workers: [ofApi],
      },
    },
  ])
  for (const { path, form } of OPERATIONS) if (form === 'list') await ask(path, { after: '' })

  // An item of the other zone gets the error of an item that does not exist.
  const unknown = 'z'.repeat(25)
  const references: Readonly<Record<string, readonly string[]>> = {
    'node id': [foreign.nodeId, foreign.nodeId.slice(0, 6)],
    'task id': [foreign.taskId, foreign.taskId.slice(0, 6)],
    'token id': [foreign.tokenId],
    'secret secret': ['zebra-key', foreign.secretId],
    'service name': ['zebra-web'],
  }
  for (const [path, input] of Object.entries({ ...reads, ...inZone, ...others }))
    for (const field of ['service/apply', 'service/create'].includes(path) ? [] : Object.keys(input))
      for (const name of references[`${path.split('/')[0]} ${field}`] ?? []) {
        const expected = await ask(path, { ...input, [field]: unknown })
        expect([path, expected.code]).toEqual([path, expect.stringMatching(/^NOT_(FOUND|ALLOWED)$/)])
        expect(await ask(path, { ...input, [field]: name }), path).toEqual(expected)
      }
  for (const [given, missing] of [
    [{ nodeId: foreign.nodeId }, { nodeId: unknown }],
    [{ secrets: ['source=zebra-key,target=key'] }, { secrets: ['source=none,target=key'] }],
  ] as const)
    expect(await ask('task/run', { handler: 'work', ...given })).toEqual(
      await ask('task/run', { handler: 'work', ...missing }),
    )
  expect(await ask('task/run', { handler: 'work', key: 'taken' })).toMatchObject({ code: 'TASK_KEY_IN_USE' })

  const refused = Object.fromEntries(ABOUT_ALL_ZONES.split(' ').map((path) => [path, 'NOT_ALLOWED']))
  expect(await codesOf(reads)).toEqual(refused)
  expect(Object.keys(await codesOf(others))).toEqual(Object.keys(others))
  expect(await codesOf(inZone)).toEqual({ 'service/forget-volume': 'NOT_FOUND' })
  // The zone has no worker now, and this error lists the zones that have one.
  expect(await ask('task/run', { handler: 'work' })).toMatchObject({ code: 'NO_NODE_READY' })
  const [records, events] = [await ask('audit/ls', {}), await ask('events', {})] as unknown as {
    operation?: string
  }[][]
  const changes = Object.keys(inZone).filter((path) => path !== 'service/forget-volume')
  for (const all of [records, events])
    expect(all?.map(({ operation }) => operation)).toEqual(expect.arrayContaining(changes))
}
