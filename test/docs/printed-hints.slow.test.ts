// Calls of leastwise that change data or rights, from the manager's warnings and from blocks that no page test runs.
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createUnlockKey, openManager } from '@leastwise/cluster'
import { openAgent } from '@leastwise/cluster/agent'
import { expect, it } from 'vitest'
import { formatWarning } from '../../packages/cli/src/commands/overview-command.ts'
import { operate } from '../cluster/support/operator-command.ts'
import { closedAtEnd } from '../identity/blocks/support.ts'
import { tempDir } from '../support/temp-dir.ts'

const warning = (kind: Parameters<typeof formatWarning>[0]['kind']): string =>
  formatWarning({ kind, count: 1, some: [] }, 0)
const page = (path: string): string => readFileSync(join(import.meta.dirname, '../../docs/manager', path), 'utf8')

async function openCluster() {
  const directory = tempDir()
  const options = { directory, listen: '127.0.0.1:0', trustDomain: 'shop.example', unlockKey: createUnlockKey() }
  const manager = closedAtEnd(await openManager({ ...options, issuer: 'https://127.0.0.1' }))
  const { id, token } = await manager.tokens.create({ role: 'worker', zone: 'api', uses: 3 })
  const addAgent = async () =>
    closedAtEnd(await openAgent({ directory: tempDir(), managers: [manager.address], token }))
  const run = async (call: string, values: Readonly<Record<string, string>> = {}): Promise<string> => {
    const words = call.split(' ').map((word) => values[word] ?? word)
    const { code, stdout, stderr } = await operate([...words, '--data', directory], 'heron')
    expect(code, stderr).toBe(0)
    return stdout
  }
  /** Runs the call in `text` that begins with `start`. `values` replaces its placeholders. */
  const follow = async (text: string, start: string, values: Readonly<Record<string, string>> = {}) =>
    await run(new RegExp(`(?<=leastwise )${start}.*?(?=[.,] | if | >|$)`, 'm').exec(text)![0], values)
  for (const call of ['secret create db', 'secret grant db --zone api']) await run(call)
  const agent = await addAgent()
  const expectKept = async (): Promise<void> => {
    expect(await run('node ls')).toContain(agent.id)
    expect(await run('secret ls --json')).toMatch(/"db".*"api"/s)
  }
  return { agent, tokenId: id, addAgent, run, follow, expectKept }
}

it('the hints that remove a node, a token or a secret remove nothing else', async () => {
  const { tokenId, addAgent, run, follow, expectKept } = await openCluster()
  const lost = await addAgent()
  await lost.close()
  await follow(warning('nodes-lost'), 'node rm', { NODE: lost.id })
  expect(await run('node ls')).not.toContain(lost.id)
  await follow(warning('tokens-ending'), 'token revoke', { ID: tokenId })
  await expect(addAgent()).rejects.toThrowCode('JOIN_TOKEN_REJECTED')
  for (const call of ['secret create former', 'secret grant former --zone payments']) await run(call)
  expect(await run('secret ls --json')).toContain('payments')
  await follow(warning('secrets-lost'), 'secret revoke', { NAME: 'former' })
  expect(await run('secret ls --json')).not.toContain('payments')
  await follow(warning('secrets-lost'), 'secret rm', { NAME: 'former' })
  expect(await run('secret ls')).not.toContain('former')
  await expectKept()
})

it.each(['root-ending', 'root-exposed'] as const)('the hint for %s keeps the nodes and the secrets', async (kind) => {
  const { run, follow, expectKept } = await openCluster()
  const readRoot = async () => (JSON.parse(await run('ca info --json')) as { certificate: string }).certificate
  const former = await readRoot()
  await follow(warning(kind), 'root rotate')
  await expect.poll(readRoot, { timeout: 45_000, interval: 250 }).not.toContain(former)
  await expectKept()
})

it('the hint for an identity grants only its service, and new task keys keep that grant', async () => {
  const { agent, run, follow, expectKept } = await openCluster()
  await follow(await agent.identity('shop').then(() => '', String), 'identity grant', { ZONE: 'api' })
  await agent.identity('shop')
  await expect(agent.identity('bank')).rejects.toThrowCode('IDENTITY_NOT_GRANTED')
  const readKeys = async (DIR = tempDir()): Promise<readonly string[]> => {
    await run('oidc export DIR', { DIR })
    return readFileSync(join(DIR, '.well-known/jwks.json'), 'utf8').match(/"kid":\s*"[^"]+/g)!
  }
  const [grants, keys] = [await run('identity ls --json'), await readKeys()]
  await follow(warning('task-keys-exposed'), 'oidc rotate')
  expect((await readKeys()).filter((key) => keys.includes(key))).toEqual([])
  expect(await run('identity ls --json')).toBe(grants)
  await expectKept()
})

it('the hint for a backup writes a private file without a readable value', async () => {
  const [{ follow, expectKept }, FILE] = [await openCluster(), join(tempDir(), 'backup')]
  await follow(warning('backup-outdated'), 'backup', { FILE })
  expect([statSync(FILE).mode & 0o777, readFileSync(FILE).includes('heron')]).toEqual([0o600, false])
  await expectKept()
})

it("the console's operator is read-only, and the hint removes it", async () => {
  const [{ run, follow, expectKept }, csr] = [await openCluster(), join(tempDir(), 'csr')]
  writeFileSync(csr, (await operate(['operator', 'request', '--identity', `${csr}.identity`])).stdout)
  await follow(page('operations/console.md'), 'operator issue', { 'console.csr': csr })
  expect(await run('operator ls --json')).toMatch(/"console".*"readOnly":true/s)
  await follow(warning('removals-reported'), 'operator rm', { NAME: 'console' })
  expect(await run('operator ls --json')).toMatch(/"console".*"state":"removed"/s)
  await expectKept()
})
