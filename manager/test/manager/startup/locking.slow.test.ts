import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { createUnlockKey, formatUnlockKey } from 'leastwise/tokens'
import { systemRandom } from 'leastwise/tokens/node'
import { describe, expect, it } from 'vitest'
import { scanDirectories } from '../../../../examples/sdk-demo/byte-scan.ts'
import { walkLiveDirectory } from '../../../../examples/sdk-demo/live-directory.ts'
import { copyData } from '../../../../test/support/copy-data.ts'
import { until } from '../../../../test/support/until.ts'
import { callManager, type OperatorCall, type RefusedError } from '../../../packages/cluster/src/operator/index.ts'
import type { StatusAnswer } from '../../../packages/contract/src/answers/health.ts'
import type { AutolockAnswer } from '../../../packages/contract/src/answers/keys.ts'
import type { SecretAnswer } from '../../../packages/contract/src/answers/secrets.ts'
import { operatorSocketPath } from '../../../packages/contract/src/system/socket-paths.ts'
import { contentOf, type Manager, type Running, run, Sandbox } from '../../cluster/support/cluster-processes.ts'
import { answerOf, type Outcome, operate, refusalCode } from '../../cluster/support/operator-command.ts'

const lockOf = async (manager: Manager, mode: string): Promise<string> =>
  (await manager.call<AutolockAnswer>(`autolock/${mode}`)).unlockKey ?? ''
const namesOf = async (data: string): Promise<readonly string[]> =>
  (await callManager<readonly SecretAnswer[]>(data, { path: 'secret/ls' })).map(({ name }) => name).sort()
const create = async (data: string, name: string, value: Uint8Array = randomBytes(40)): Promise<void> => {
  await callManager(data, { path: 'secret/create', query: { name }, body: value })
}

/** Code and message of what a manager refuses over its socket. */
const refusalBy = async (data: string, call: OperatorCall): Promise<string> =>
  await callManager(data, call).then(
    () => 'done',
    (error: unknown) => `${(error as RefusedError).code}: ${(error as RefusedError).message}`,
  )

/** Starts a manager that is expected to be locked. */
async function startLocked(sandbox: Sandbox, data: string): Promise<Running> {
  const started = sandbox.start(['manager', '--data', data, '--listen', '127.0.0.1:0'])
  await started.wait('locked')
  return started
}
const unlock = async (data: string, key: string): Promise<Outcome> =>
  await operate(['unlock', '--data', data, '--json'], key)

describe.concurrent('a manager with autolock', () => {
  it('a locked manager refuses every request except status and unlock', async () => {
    await using sandbox = new Sandbox()
    const manager = await sandbox.manager()
    const { data } = manager
    await create(data, 'db')
    const key = await lockOf(manager, 'on')
    expect(key).toMatch(/^SWMKEY-1-[A-Za-z0-9+/]{43}$/)
    await manager.process.kill('SIGKILL')
    await startLocked(sandbox, data)
    const before = contentOf(join(data, 'state'))

    expect(answerOf(await operate(['status', '--data', data, '--json']))).toMatchObject({ state: 'locked' })
    expect(refusalCode(await operate(['secret', 'ls', '--data', data, '--json']))).toBe('LOCKED')
    const operations = [
      ...['autolock/off', 'autolock/on', 'autolock/rotate', 'backup/create', 'ca/bundle', 'ca/info', 'ca/issuers'],
      ...['cluster/crl', 'cluster/settings', 'cluster/update', 'node/approve', 'node/demote', 'node/evictions'],
      ...['node/ls', 'node/promote', 'node/renew', 'node/rm', 'node/waiting', 'operator/issue', 'operator/ls'],
      ...['operator/rm', 'root/abort', 'root/rotate', 'root/status', 'secret/create', 'secret/inspect', 'secret/ls'],
      ...['secret/rm', 'task/ls', 'task/rm', 'task/run', 'token/create', 'token/ls', 'token/revoke', 'token/rotate'],
    ]
    for (const path of operations) expect(await refusalBy(data, { path }), path).toMatch(/^LOCKED: /)

    const wrong = formatUnlockKey(createUnlockKey(systemRandom))
    const tries = {
      nothing: '',
      garbage: 'not a key',
      bytes: randomBytes(60),
      cut: key.slice(0, -1),
      twice: `${key}\n${key}`,
      lower: key.toLowerCase(),
      wrong,
    }
    const refusals: Record<string, string> = {}
    for (const [name, input] of Object.entries(tries)) {
      const refusal = await refusalBy(data, { path: 'unlock', body: Buffer.from(input) })
      refusals[name] = refusal.split(':')[0]!
      expect(refusal).not.toContain(wrong.slice(9))
      expect(refusal).not.toContain(key.slice(9, -1))
    }
    expect(refusals).toEqual({
      nothing: 'UNLOCK_KEY_MALFORMED',
      garbage: 'UNLOCK_KEY_MALFORMED',
      bytes: 'UNLOCK_KEY_MALFORMED',
      cut: 'UNLOCK_KEY_MALFORMED',
      twice: 'UNLOCK_KEY_MALFORMED',
      lower: 'UNLOCK_KEY_MALFORMED',
      wrong: 'KEY_FILE_WRONG_KEY',
    })
    expect(refusalCode(await unlock(data, 'x'.repeat(5_000)))).toBe('INPUT_TOO_LARGE')
    expect(contentOf(join(data, 'state'))).toEqual(before)

    // The key as the operator copied it, with whatever blanks came along.
    expect(answerOf<StatusAnswer>(await unlock(data, `  ${key}\r\n\n`)).state).toBe('ready')
    expect(await refusalBy(data, { path: 'unlock', body: Buffer.from(key) })).toMatch(/^NOT_LOCKED: /)
    expect(await namesOf(data)).toEqual(['db'])
  })

  it("the CLI creates the unlock key, and prints the key even if the manager's answer is lost", async () => {
    await using sandbox = new Sandbox()
    const manager = await sandbox.manager()
    const { data } = manager
    await create(data, 'db')
    // A manager that dies once it has been asked.
    const dying = sandbox.path('dying')
    mkdirSync(dying)
    const asked: string[] = []
    const server = createServer((request) => {
      asked.push(request.url ?? '')
      request.on('data', (chunk: Buffer) => asked.push(chunk.toString()))
      request.on('end', () => request.socket.destroy())
    }).listen(operatorSocketPath(dying))
    const lost = await operate(['autolock', 'on', '--data', dying, '--json'])
    server.close()
    expect(lost.code).not.toBe(0)
    const [, shown = ''] = /^(SWMKEY-1-[A-Za-z0-9+/]{43})$/m.exec(lost.stderr) ?? []
    expect(asked).toEqual(['/autolock/on', JSON.stringify({ unlockKey: shown })])

    // A refusal has changed nothing, so there is nothing to keep.
    expect((await manager.operate(['autolock', 'rotate'])).stderr).not.toContain('SWMKEY')
    expect((await operate(['autolock', 'on', '--data', sandbox.path('none'), '--json'])).stderr).not.toContain('SWMKEY')
    const refused = callManager(data, { path: 'autolock/on', body: { unlockKey: `${shown}marked` } })
    await expect(refused).rejects.toThrowCode('UNLOCK_KEY_MALFORMED')
    await expect(refused).rejects.not.toThrow(/marked/)

    const locked = await callManager<AutolockAnswer>(data, { path: 'autolock/on', body: { unlockKey: shown } })
    expect(locked.unlockKey).toBe(shown)
    await manager.process.kill('SIGKILL')
    await startLocked(sandbox, data)
    expect(answerOf<StatusAnswer>(await unlock(data, shown)).state).toBe('ready')
    expect(await namesOf(data)).toEqual(['db'])
  })

  it('a restart needs the new unlock key after "autolock rotate", and needs no unlock key after "autolock off"', async () => {
    await using sandbox = new Sandbox()
    const manager = await sandbox.manager()
    const { data } = manager
    const some = formatUnlockKey(createUnlockKey(systemRandom))
    expect(await refusalBy(data, { path: 'autolock/rotate' })).toMatch(/^NOT_LOCKED: /)
    expect(await refusalBy(data, { path: 'unlock', body: Buffer.from(some) })).toMatch(/^NOT_LOCKED: /)
    const first = await lockOf(manager, 'on')
    expect(await refusalBy(data, { path: 'autolock/on' })).toMatch(/^ALREADY_LOCKED: /)
    await create(data, 'before-rotate')
    const second = await lockOf(manager, 'rotate')
    expect(second).not.toBe(first)
    await create(data, 'after-rotate')
    await manager.process.kill('SIGTERM')

    const locked = await startLocked(sandbox, data)
    expect(await refusalBy(data, { path: 'unlock', body: Buffer.from(first) })).toMatch(/^KEY_FILE_WRONG_KEY: /)
    // Two at once: one opens, the other finds it open.
    const both = await Promise.all([unlock(data, second), unlock(data, second)])
    expect(both.some(({ code }) => code === 0)).toBe(true)
    expect(await namesOf(data)).toEqual(['after-rotate', 'before-rotate'])
    answerOf(await operate(['autolock', 'off', '--data', data, '--json']))
    expect(await callManager(data, { path: 'autolock/off' })).toEqual({ autolock: false })
    await locked.kill('SIGTERM')

    const open = await sandbox.manager()
    expect(await namesOf(data)).toEqual(['after-rotate', 'before-rotate'])
    // Neither key was ever written down.
    const needles = [first, second].map((key) => ({
      name: 'an unlock key',
      bytes: Buffer.from(key.slice('SWMKEY-1-'.length), 'base64'),
    }))
    expect(scanDirectories([join(data, 'state')], needles).findings).toEqual([])
    expect(open.nodeId).toBe(manager.nodeId)
  })

  it('turning on and rotating autolock during writes loses no acknowledged write, and the previous unlock key stops working', async () => {
    await using sandbox = new Sandbox()
    const manager = await sandbox.manager()
    const { data } = manager
    const acknowledged: string[] = []
    let going = true
    const writers = Array.from({ length: 8 }, async (_, writer) => {
      for (let at = 0; going; at += 1) {
        await create(data, `w${writer}-${at}`)
        acknowledged.push(`w${writer}-${at}`)
      }
    })
    await until('the writers', () => acknowledged.length > 20)
    const clearKeys = contentOf(join(data, 'state')).get('node.key')
    const key = await lockOf(manager, 'on')
    const again = await lockOf(manager, 'rotate')
    going = false
    await Promise.all(writers)
    await manager.process.kill('SIGKILL')
    expect(contentOf(join(data, 'state')).get('node.key')).not.toBe(clearKeys)
    await startLocked(sandbox, data)
    expect(await refusalBy(data, { path: 'unlock', body: Buffer.from(key) })).toMatch(/^KEY_FILE_WRONG_KEY: /)
    answerOf(await unlock(data, again))
    expect(await namesOf(data)).toEqual([...acknowledged].sort())
  })
})

describe.concurrent('a manager that is killed', () => {
  it.each([0, 1, 2])('a manager that is killed while it creates the cluster can start again (%i)', async (round) => {
    await using sandbox = new Sandbox()
    const data = sandbox.path('data')
    const args = ['manager', '--data', data, '--listen', '127.0.0.1:0']
    // Each round waits for another sign of life before the kill; the first kills within the founding for certain.
    const signs = [
      () => existsSync(join(data, 'founding')),
      () =>
        walkLiveDirectory(
          () => existsSync(join(data, 'founding/node.key')) && readdirSync(join(data, 'founding')).length > 1,
        ),
      () => existsSync(join(data, 'state')),
    ]
    const first = sandbox.start(args)
    const end = Date.now() + 15_000
    while (!signs[round]!() && !existsSync(join(data, 'state')) && Date.now() < end) await pause(1)
    await first.kill('SIGKILL')

    const second = sandbox.start(args)
    await second.wait('ready')
    expect(readdirSync(data).sort()).toEqual(['operator.sock', 'state'])
    await create(data, 'works')
  })

  it('a new manager replaces the stale socket that a killed manager left', async () => {
    await using sandbox = new Sandbox()
    const manager = await sandbox.manager()
    await create(manager.data, 'kept')
    await manager.process.kill('SIGKILL')
    expect(existsSync(join(manager.data, 'operator.sock'))).toBe(true)
    expect(refusalCode(await manager.operate(['status']))).toBe('MANAGER_NOT_RUNNING')
    const again = await sandbox.manager()
    expect(again.nodeId).toBe(manager.nodeId)
    expect(await namesOf(manager.data)).toEqual(['kept'])
    await again.process.kill('SIGTERM')
    expect(readdirSync(manager.data)).toEqual(['state'])
    expect(refusalCode(await manager.operate(['status']))).toBe('MANAGER_NOT_RUNNING')
  })

  it('a manager that is killed during writes loses no acknowledged write', async () => {
    await using sandbox = new Sandbox()
    const manager = await sandbox.manager()
    const { data } = manager
    const acknowledged: string[] = []
    const writers = Array.from({ length: 8 }, async (_, writer) => {
      for (let at = 0; ; at += 1) {
        try {
          await create(data, `w${writer}-${at}`, randomBytes(5_000))
        } catch {
          return
        }
        acknowledged.push(`w${writer}-${at}`)
      }
    })
    await until('the writers', () => acknowledged.length > 40)
    await manager.process.kill('SIGKILL')
    await Promise.all(writers)
    await sandbox.manager()
    const names = new Set(await namesOf(data))
    expect(acknowledged.filter((name) => !names.has(name))).toEqual([])
  })
})

describe('a state directory that was tampered with', () => {
  it('the manager refuses a tampered state directory with an error code', async () => {
    await using sandbox = new Sandbox()
    const manager = await sandbox.manager()
    await manager.process.kill('SIGTERM')
    const flip = (path: string): void => {
      const bytes = readFileSync(path)
      bytes[Math.floor(bytes.length / 2)]! ^= 1
      writeFileSync(path, bytes)
    }
    const logIn = (state: string): string =>
      join(state, 'log', readdirSync(join(state, 'log')).find((file) => file.endsWith('.log'))!)
    const deeds: Readonly<Record<string, (state: string) => void>> = {
      'key file gone': (state) => {
        rmSync(join(state, 'node.key'))
      },
      'key file changed': (state) => {
        flip(join(state, 'node.key'))
      },
      'log changed': (state) => {
        flip(logIn(state))
      },
      'log gone': (state) => {
        rmSync(join(state, 'log'), { recursive: true })
      },
    }
    const codes = await Promise.all(
      Object.entries(deeds).map(async ([name, act], at) => {
        const data = sandbox.path(`copy-${at}`)
        copyData(manager.data, data)
        act(join(data, 'state'))
        const outcome = await run(['manager', '--data', data, '--listen', '127.0.0.1:0', '--json'])
        expect(existsSync(join(data, 'operator.sock'))).toBe(false)
        return [name, refusalCode(outcome)]
      }),
    )
    expect(Object.fromEntries(codes)).toEqual({
      'key file gone': 'JOURNAL_UNREADABLE',
      'key file changed': 'KEY_FILE_MALFORMED',
      'log changed': 'RECORD_NOT_AUTHENTIC',
      'log gone': 'LOG_MISSING',
    })
  })
})
