import { appendFileSync, writeFileSync } from 'node:fs'
import {
  type AuditRecord,
  createUnlockKey,
  type ManagerEvent,
  openManager,
  type ReceiptsCheck,
  verifyAudit,
} from 'leastwise'
import { connectManager, createIdentityFile } from 'leastwise/operator'
import { expect, it, onTestFinished } from 'vitest'
import { readRecords, summarize } from '../../../cluster/support/audit-records.ts'
import { Sandbox } from '../../../cluster/support/cluster-processes.ts'
import { answerOf, operate, refusalCode } from '../../../cluster/support/operator-command.ts'

async function startManager() {
  const sandbox = new Sandbox()
  const [directory, listen, events] = [sandbox.path('manager'), '127.0.0.1:0', [] as ManagerEvent[]]
  const manager = await openManager({ directory, listen, operatorListen: listen, onEvent: (one) => events.push(one) })
  onTestFinished(async () => {
    await manager.close()
    await sandbox[Symbol.asyncDispose]()
  })
  const run = async (...words: readonly string[]) => await operate([...words, '--data', directory], 'heron')
  return { sandbox, directory, manager, events, run }
}

it('leastwise audit lists, exports and verifies, also a file that Windows has converted', async () => {
  const { sandbox, manager, run } = await startManager()
  answerOf(await run('secret', 'create', 'db', '--json'))
  await manager.as({ name: 'team  secret/rm' }).secrets.update('db', 'otter')
  expect((await run('audit')).stdout).toMatch(
    /^1 .* socket {2}secret\/create {2}secret db\n2 .* program "team {2}secret\/rm" {2}secret\/update {2}secret db version=2\n$/,
  )
  for (const flag of ['--after', '--last'])
    expect(answerOf<AuditRecord>(await run('audit', flag, '1', '--json')).number).toBe(2)
  const [file, { stdout: text }] = [sandbox.path('audit.jsonl'), await run('audit', '--json')]
  const verify = async (content: Buffer | string, ...more: readonly string[]) => {
    writeFileSync(file, content)
    return await run('audit', '--verify', file, '--json', ...more)
  }
  const { hash } = answerOf<ReceiptsCheck>(await verify(text))
  const converted = Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`)
  expect(answerOf(await verify(converted, '--after', hash.toUpperCase()))).toMatchObject({ hash, last: 2 })
  expect(refusalCode(await verify(text.replace('socket', 'program')))).toBe('AUDIT_ALTERED')
  for (const [content, cause] of [
    [text.replace('{"signedAt"', '{"number":3,"operation":"secret/rm","signedAt"'), 'fields that are not signed'],
    [text.replace('{', '{"operation":"secret/rm",'), 'fields that are not signed'],
    [text + text, 'an export ends at line 4'],
    [text.replace(/.*\n$/, ''), 'cut off'],
    [text.replace('\n', '\n\n'), 'line 2 is empty'],
    [text.replace(':', ': '), 'reformatted'],
    [(await run('audit', '--after', '0', '--json')).stdout, 'has no signature'],
  ] as const)
    expect((await verify(content)).stderr).toMatch(new RegExp(`AUDIT_ALTERED: .*${cause}`))
  const trustBundle = manager.ca.info().certificate.replaceAll('\n', '\r\n').trim()
  expect(await verifyAudit(text, { trustBundle, after: `${hash}\n` })).toMatchObject({ hash })
  for (const words of [
    ['--verify', file, '--after', '2'],
    ['--verify', file, '--after', ''],
    ['--after', hash],
    ['--last', 'x'],
    ['--root', file],
    ['--verify', file, '--follow'],
  ])
    expect(refusalCode(await run('audit', '--json', ...words))).toBe('USAGE')
})

it("names an operator in its records and refusals, also after the operator's removal", async () => {
  const { sandbox, manager, events } = await startManager()
  const identity = sandbox.path('identity')
  const fromWindows = (await createIdentityFile(identity)).replaceAll('\n', '\r\n').trim()
  const { id, pem } = await manager.operators.issue({ name: 'alice', csr: fromWindows })
  appendFileSync(identity, pem)
  const address = events.find((one) => one.event === 'ready')!.operatorAddress!
  await using alice = await connectManager({ address, identity })
  const { token } = await alice.tokens.create({ role: 'worker' })
  const [issued, made] = await readRecords(alice)
  const by = { kind: 'operator', name: 'alice', id, serial: issued!.targets[0]!['serial'] }
  expect(made).toMatchObject({ by, operation: 'token/create' })
  await expect(alice.secrets.remove('absent')).rejects.toThrowCode('NOT_FOUND')
  await expect(alice.secrets.remove(token)).rejects.toThrowCode('SECRET_NAME_INVALID')
  const viewer = manager.as({ name: 'viewer', readOnly: true })
  await expect(viewer.operators.remove('alice')).rejects.toThrowCode('NOT_ALLOWED')
  await manager.operators.remove('alice')
  await expect(alice.nodes.list()).rejects.toThrowCode('PEER_EVICTED')
  expect(events.filter(({ event }) => event.endsWith('-refused'))).toMatchObject([
    { event: 'call-refused', by, path: 'secret/rm', target: 'absent', code: 'NOT_FOUND' },
    { event: 'call-refused', by, path: 'secret/rm' },
    { event: 'call-refused', by: { name: 'viewer' }, target: 'alice', code: 'NOT_ALLOWED' },
    { event: 'operator-refused', operator: id, name: 'alice', code: 'PEER_EVICTED' },
  ])
  expect(JSON.stringify(events)).not.toContain('SWMTKN')
})

it('records the calls whose effect is outside the log: locks, pins, backups and reads of output', async () => {
  const { sandbox, directory, manager, run } = await startManager()
  const [unlockKey, file, { id }] = [createUnlockKey(), sandbox.path('backup'), manager]
  await manager.services.apply({ name: 'shop', replicas: 0, command: ['true'] })
  await run('service', 'logs', 'shop')
  await manager.autolock.on({ unlockKey })
  await manager.backup(file)
  await manager.close()
  await sandbox.start(['manager', '--data', directory, '--listen', '127.0.0.1:0']).wait('locked')
  await using client = await connectManager({ directory })
  await client.unlock({ unlockKey })
  await client.autolock.off()
  await client.pinKey()
  expect((await readRecords(client, { after: 1 })).map(summarize)).toEqual([
    'socket service/logs shop',
    `program autolock/on ${id}`,
    `program backup/create ${file}`,
    ...['unlock', 'autolock/off', 'node/pin'].map((path) => `socket ${path} ${id}`),
  ])
})
