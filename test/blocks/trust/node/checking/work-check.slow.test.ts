import { createHash } from 'node:crypto'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { directorySource, openWorkCheck, type WorkToCheck } from 'leastwise/trust/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { tempDir } from '../../../../support/temp-dir.ts'
import { createSealingZone } from '../../sealing-support.ts'
import { BILL, pinFile, REPORT, signWork, textsOf } from '../../work-check-support.ts'

const DAY_MS = 86_400_000

function shiftClock(ms: number): void {
  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + ms })
  onTestFinished(() => void vi.useRealTimers())
}

describe('a work check', () => {
  it('opens the sealed files of signed work, and no further file', async () => {
    const { open, card, seal, warnings } = await signWork()
    const other = await seal('other', 'heron')
    const { check } = await open()
    const bill = await check(BILL, pinFile(card).set('other', other))
    expect([textsOf(bill.files), bill.isOutputOpen]).toEqual([{ pin: '4242' }, false])
    const report = await check({ ...REPORT, env: {}, sealed: {}, timeoutMs: 5 }, pinFile(card))
    expect([report.files.size, report.isOutputOpen, warnings()]).toEqual([0, true, []])
  })

  it('refuses each change of signed work', async () => {
    const { open, card } = await signWork()
    const { check } = await open()
    const { timeoutMs: _, ...withoutLimit } = BILL
    for (const [work, reason] of [
      [{ ...BILL, command: ['/bin/bill'] }, 'NOT_SIGNED'],
      [{ ...BILL, command: [...BILL.command, '--to=thief'] }, 'NOT_SIGNED'],
      [{ command: [] }, 'NOT_SIGNED'],
      [{ ...BILL, env: {} }, 'FIELD_DIFFERS (env: MODE)'],
      [{ ...BILL, env: { MODE: 'test' } }, 'FIELD_DIFFERS (env: MODE)'],
      [{ ...BILL, env: { ...BILL.env, LD_PRELOAD: 'a' } }, 'NOT_PERMITTED'],
      [{ ...REPORT, env: JSON.parse('{"__proto__":"a"}') as Record<string, string> }, 'NOT_PERMITTED'],
      [{ ...BILL, sealed: { pin: 'other' } }, 'FIELD_DIFFERS (sealed: pin)'],
      [{ ...BILL, sealed: {} }, 'FIELD_DIFFERS (sealed: pin)'],
      [{ ...REPORT, sealed: BILL.sealed }, 'NOT_PERMITTED (sealed: pin)'],
      [{ ...BILL, timeoutMs: 60_001 }, 'FIELD_DIFFERS (timeoutMs)'],
      [withoutLimit, 'FIELD_DIFFERS (timeoutMs)'],
    ] as const) {
      const refusal = check(work, pinFile(card))
      await expect(refusal).rejects.toThrowCode('WORK_REFUSED')
      await expect(refusal).rejects.toThrow(reason)
      await expect(refusal).rejects.not.toHaveProperty('cause')
    }
  })

  it('takes the zone from the reader key', async () => {
    const { open, card, publisher, rescue } = await signWork()
    await publisher.createZone({ zone: 'web', rescue: rescue.recipient })
    await publisher.sign({ page: { command: ['/bin/page'], zone: 'web' } })
    const web = await open({
      readerKey: await publisher.addReader({ zone: 'web', name: 'pool' }),
      directory: tempDir(),
    })
    await web.check({ command: ['/bin/page'] })
    await expect(web.check(BILL, pinFile(card))).rejects.toThrow('OTHER_ZONE')
    await expect((await open()).check({ command: ['/bin/page'] })).rejects.toThrow('OTHER_ZONE')
  })

  it('names at most five reasons, and only short, printable subjects', async () => {
    const { check } = await (await signWork()).open()
    const names = ['a\nforged line', '\u001b[2J', 'b'.repeat(100), 'c', 'd', 'e', 'f']
    const sealed = Object.fromEntries(names.map((name) => [name, 'card']))
    await expect(check({ ...REPORT, sealed })).rejects.toHaveProperty(
      'message',
      'the operators have not signed this work: NOT_PERMITTED, NOT_PERMITTED, NOT_PERMITTED, NOT_PERMITTED (sealed: c), NOT_PERMITTED (sealed: d)',
    )
  })

  it('refuses a file that is not the signed value', async () => {
    const { open, card: formerCard, seal } = await signWork()
    await seal('card', '1111')
    const files = [formerCard, await seal('other', 'heron'), Buffer.from('1111')].map(pinFile)
    const { check } = await open()
    for (const sealedFiles of [...files, new Map(), undefined])
      await expect(check(BILL, sealedFiles)).rejects.toThrowCode('SEALED_VALUE_REFUSED')
  })

  it('compares the files on this machine whose digests are signed', async () => {
    const { open, publisher } = await signWork()
    const script = join(tempDir(), 'job.sh')
    const work = { command: ['sh', script] }
    const sign = async (content: string) =>
      await publisher.sign({
        job: { ...work, files: { [script]: createHash('sha256').update(content).digest('hex') } },
      })
    await sign('one')
    const { check } = await open()
    await expect(check(work)).rejects.toThrow('FILE_UNKNOWN')
    mkdirSync(script)
    await expect(check(work)).rejects.toThrow('FILE_UNKNOWN')
    rmSync(script, { recursive: true })
    writeFileSync(script, 'one')
    const running = await check(work)
    writeFileSync(script, 'two')
    await expect(check(work)).rejects.toThrow('FILE_DIFFERS')
    // A running program is judged by the file with which it has started.
    await running.recheck(new Map())
    await sign('two')
    await check(work)
    await expect(running.recheck(new Map())).rejects.toThrow('FILE_DIFFERS')
  })

  it('refuses all work for a removed reader, and from metadata that is older than its key', async () => {
    const { open, publisher, server, keepPublication } = await signWork()
    const beforeNewKey = keepPublication()
    const readerKey = await publisher.addReader({ zone: 'pay', name: 'new' })
    await publisher.removeReader({ zone: 'pay', name: 'pool' })
    await expect((await open()).check(REPORT)).rejects.toThrowCode('READER_KEY_INVALID')
    server.fetch = beforeNewKey
    const newWorker = await open({ readerKey, directory: tempDir() })
    await expect(newWorker.check(REPORT)).rejects.toThrowCode('READER_KEY_INVALID')
  })

  it.each([
    [15 * DAY_MS, 'METADATA_EXPIRED'],
    [-DAY_MS, 'CLOCK_SET_BACK'],
  ])('refuses new and running work if the clock moves by %i ms, with %s', async (shiftMs, code) => {
    const { check } = await (await signWork()).open()
    const { recheck } = await check(REPORT)
    shiftClock(shiftMs)
    await expect(check(REPORT)).rejects.toThrowCode(code)
    await expect(recheck(new Map())).rejects.toThrowCode(code)
  })

  it('throws the error of the refresh while it knows no signatures, and then recovers', async () => {
    const { open, server, honestFetch } = await signWork()
    const { published: ofOtherOperators } = await createSealingZone({})
    server.fetch = async () => await Promise.reject(new Error('down'))
    const { check } = await open()
    await expect(check(REPORT)).rejects.toThrowCode('SOURCE_UNREACHABLE')
    server.fetch = directorySource(ofOtherOperators).fetch
    await expect(check(REPORT)).rejects.toThrowCode('METADATA_UNSIGNED')
    server.fetch = honestFetch
    await check(REPORT)
  })

  it('throws a TypeError for work with another member or type, without asking the source', async () => {
    const { open, card, server } = await signWork()
    const { check } = await open()
    const { recheck } = await check(BILL, pinFile(card))
    server.requests.length = 0
    for (const work of [
      null,
      Promise.resolve(BILL),
      { ...BILL, secrets: { db: 'db' } },
      { ...BILL, cwd: '/' },
      { ...BILL, timeoutMs: '60000' },
      { ...BILL, timeoutMs: null },
      { ...BILL, command: '/bin/bill' },
      { ...BILL, command: ['/bin/bill', 1] },
      { ...BILL, sealed: { pin: { name: 'card' } } },
      { ...REPORT, env: new Map([['LD_PRELOAD', 'a']]) },
      { ...REPORT, env: Promise.resolve({ LD_PRELOAD: 'a' }) },
      { ...REPORT, env: ['LD_PRELOAD=a'] },
    ])
      await expect(check(work as WorkToCheck, pinFile(card))).rejects.toThrow(TypeError)
    for (const files of [null, { pin: card }, new Map([['pin', 'text']])]) {
      await expect(check(BILL, files as never)).rejects.toThrow('check: sealedFiles must be')
      await expect(recheck(files as never)).rejects.toThrow('recheck: sealedFiles must be')
    }
    expect(server.requests).toEqual([])
  })

  it('names a wrong option, a damaged key, and a directory that it cannot create', async () => {
    const { open, readerKey } = await signWork()
    const file = join(tempDir(), 'file')
    writeFileSync(file, '')
    await expect(openWorkCheck(undefined as never)).rejects.toThrow(TypeError)
    await expect(open({ source: {} as never })).rejects.toThrow('source.fetch')
    await expect(open({ zone: 'pay' } as never)).rejects.toThrow('no option "zone"')
    await expect(open({ readerKey: readerKey.slice(0, -9) })).rejects.toThrowCode('READER_KEY_INVALID')
    await expect(open({ directory: join(file, 'memory') })).rejects.toThrowCode('STATE_FAILED')
  })
})

describe('recheck', () => {
  it('opens a new value, but not the former one, nor any for withdrawn work', async () => {
    const { open, card, seal, publisher } = await signWork()
    const { recheck } = await (await open()).check(BILL, pinFile(card))
    const nextCard = await seal('card', '1111')
    expect(textsOf(await recheck(pinFile(nextCard)))).toEqual({ pin: '1111' })
    await expect(recheck(pinFile(card))).rejects.toThrowCode('SEALED_VALUE_REFUSED')
    await publisher.sign({ bill: null })
    await expect(recheck(pinFile(nextCard))).rejects.toThrowCode('WORK_REFUSED')
  })

  it('refuses work whose output was open at its start, and is not any more', async () => {
    const { open, card, publisher } = await signWork()
    const { check } = await open()
    const startedClosed = await check(BILL, pinFile(card))
    await publisher.sign({ bill: { ...BILL, zone: 'pay', openOutput: true } })
    const startedOpen = await check(BILL, pinFile(card))
    expect(startedOpen.isOutputOpen).toBe(true)
    for (const { recheck } of [startedClosed, startedOpen]) await recheck(pinFile(card))
    await publisher.sign({ bill: { ...BILL, zone: 'pay' } })
    await expect(startedOpen.recheck(pinFile(card))).rejects.toThrowCode('WORK_REFUSED')
    await startedClosed.recheck(pinFile(card))
  })

  it('judges the work as it was checked, also if the host changes its object later', async () => {
    const { open, card, publisher } = await signWork()
    const work = structuredClone(BILL)
    const { recheck } = await (await open()).check(work, pinFile(card))
    work.env.MODE = 'test'
    await publisher.sign({ bill: { ...work, zone: 'pay' } })
    await expect(recheck(pinFile(card))).rejects.toThrow('FIELD_DIFFERS (env: MODE)')
  })
})
