// Calls of leastwise that change data or rights, from the manager's warnings and from blocks that no page test runs.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createUnlockKey, openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { expect, it } from 'vitest'
import { closedAtEnd } from '../../../test/blocks/machine/support.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { formatWarning } from '../../packages/cli/src/commands/overview-command.ts'
import { operate } from '../cluster/support/operator-command.ts'

const warning = (kind: Parameters<typeof formatWarning>[0]['kind']): string =>
  formatWarning({ kind, count: 1, some: [] }, 0)
const page = (path: string): string => readFileSync(join(import.meta.dirname, '../../docs', path), 'utf8')

async function openCluster() {
  const directory = tempDir()
  const options = { directory, listen: '127.0.0.1:0', trustDomain: 'shop.example', unlockKey: createUnlockKey() }
  const manager = closedAtEnd(await openManager({ ...options, issuer: 'https://127.0.0.1' }))
  const { token } = await manager.tokens.create({ role: 'worker', zone: 'api' })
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
  const agent = closedAtEnd(await openAgent({ directory: tempDir(), managers: [manager.address], token }))
  const expectKept = async (): Promise<void> => {
    expect(await run('node ls')).toContain(agent.id)
    expect(await run('secret ls --json')).toMatch(/"db".*"api"/s)
  }
  return { agent, run, follow, expectKept }
}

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

it("the console's operator is read-only, and the hint removes it", async () => {
  const [{ run, follow, expectKept }, csr] = [await openCluster(), join(tempDir(), 'csr')]
  writeFileSync(csr, (await operate(['operator', 'request', '--identity', `${csr}.identity`])).stdout)
  await follow(page('operations/operators.md'), 'operator issue console --csr', { 'console.csr': csr })
  expect(await run('operator ls --json')).toMatch(/"console".*"readOnly":true/s)
  await follow(warning('removals-reported'), 'operator rm', { NAME: 'console' })
  expect(await run('operator ls --json')).toMatch(/"console".*"state":"removed"/s)
  await expectKept()
})
