import { existsSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { openManager, openNode } from 'leastwise'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { operate } from '../cluster/support/operator-command.ts'
import { ORIGIN, verdictOf } from '../cluster/support/proof-support.ts'

const URL = `${ORIGIN}/jobs?at=05:06`

async function startAgent() {
  const root = tempDir()
  const directory = join(root, 'agent')
  const manager = await openManager({ directory: join(root, 'manager'), listen: '127.0.0.1:0', origin: ORIGIN })
  onTestFinished(manager.close)
  const { token } = await manager.tokens.create({ role: 'worker' })
  const agent = await openNode({ directory, managers: [manager.address], token })
  onTestFinished(agent.close)
  const prove = async (args: readonly string[], input = '') =>
    await operate(['proof', ...args, '--data', directory], input)
  const verdictOn = async ({ stdout }: { readonly stdout: string }, init: RequestInit = {}): Promise<string> => {
    const [, dpop = ''] = /^DPoP: (\S+)\n$/.exec(stdout) ?? []
    return await verdictOf(manager, new Request(URL, { ...init, headers: { dpop } }))
  }
  return { root, directory, agent, prove, verdictOn }
}

describe('leastwise proof', () => {
  it('prints a valid header beside a running node and after its end, and changes nothing in its directory', async () => {
    const { directory, agent, prove, verdictOn } = await startAgent()
    // A node that renews its certificate has such a file for a moment.
    writeFileSync(join(directory, '.node.key.tmp-0123456789abcdef'), '')
    const before = readdirSync(directory)
    expect(await verdictOn(await prove(['get', URL]))).toBe(agent.id)
    expect(readdirSync(directory)).toEqual(expect.arrayContaining(before.filter((name) => name.includes('node.key'))))
    await agent.close()
    expect(await verdictOn(await prove(['GET', URL]))).toBe(agent.id)
    expect((await prove(['GET', URL, '--json'])).stdout).toMatch(/^\{"dpop":"eyJ[\w.-]+"\}\n$/)
  })

  it('signs the body in a file or on standard input', async () => {
    const { root, agent, prove, verdictOn } = await startAgent()
    writeFileSync(join(root, 'body'), 'pay 1\n')
    const post = async (args: readonly string[], body: string) =>
      await verdictOn(await prove(['POST', URL, ...args], 'pay 1\n'), { method: 'POST', body })
    for (const args of [
      ['--body', join(root, 'body')],
      ['--body', '-'],
    ])
      expect([await post(args, 'pay 1\n'), await post(args, 'pay 9\n')]).toEqual([agent.id, 'PROOF_MISMATCH'])
    expect(await post([], 'any')).toBe(agent.id)
  })

  it('names the cause when it cannot make a proof, and prints no header', async () => {
    const { root, agent, prove } = await startAgent()
    await agent.close()
    const failures = [
      [await prove(['GET']), 'an argument is missing'],
      [await prove([URL, 'GET']), 'METHOD is not'],
      [await prove(['GET', '/jobs']), 'URL is not absolute'],
      [await prove(['PUT', URL, '--body', root]), 'is a directory'],
      [await operate(['proof', 'GET', URL, '--data', join(root, 'none')]), 'no node has joined'],
    ] as const
    for (const [outcome, words] of failures)
      expect(outcome).toMatchObject({ stdout: '', stderr: expect.stringContaining(words) as string })
    expect(existsSync(join(root, 'none'))).toBe(false)

    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 400 * 86_400_000 })
    onTestFinished(() => void vi.useRealTimers())
    expect((await prove(['GET', URL])).stderr).toContain('PEER_EXPIRED')
  })
})
