import { readdirSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { systemClock } from 'leastwise/identity/node'
import { createManualClock } from 'leastwise/secrets/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { BILL, pinFile, REPORT, signWork } from '../../work-check-support.ts'

const NEW_WORK = { command: ['/bin/new'] }

const silence = async (): Promise<never> => await new Promise(() => undefined)
const outage = async (): Promise<never> => await Promise.reject(new Error('down'))

/** Replaces the timers of a work check until the test ends. Returns the function that lets their time pass. */
function holdTimers(): (ms: number) => Promise<void> {
  const clock = createManualClock()
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval'] })
  const sleep = vi.spyOn(systemClock, 'sleep').mockImplementation(clock.sleep)
  onTestFinished(() => {
    sleep.mockRestore()
    vi.useRealTimers()
  })
  return async (ms) => {
    vi.advanceTimersByTime(ms)
    await clock.advance(ms)
    await nextTurn()
  }
}

/** It needs no timer. The test's time limit ends it. */
async function turnsUntil(isDone: () => boolean): Promise<void> {
  while (!isDone()) await nextTurn()
}

function watch(work: Promise<unknown>) {
  const watched = { isSettled: false, work }
  void Promise.allSettled([work]).then(() => (watched.isSettled = true))
  return watched
}

const seenFileIn = (directory: string): string =>
  join(directory, readdirSync(directory).find((name) => name.startsWith('seen-'))!)

describe('the refreshes of a work check', () => {
  it('are shared by the checks at one time', async () => {
    const { open, server } = await signWork()
    const { check } = await open()
    await check(REPORT)
    server.requests.length = 0
    await Promise.all(Array.from({ length: 200 }, async () => await check(REPORT)))
    expect(server.requests).toEqual(['2.root.json', 'timestamp.json'])
  })

  it('do not count for a check that has come after their begin', async () => {
    const { open, server, publisher, honestFetch, keepPublication } = await signWork()
    const { check } = await open()
    await check(REPORT)
    holdTimers()
    const beforeWithdrawal = keepPublication()
    let answer: (() => void) | undefined
    server.fetch = async (name, maxBytes) => {
      if (name === 'timestamp.json') await new Promise<void>((resolve) => (answer = resolve))
      return await beforeWithdrawal(name, maxBytes)
    }
    const earlier = Promise.allSettled([check(REPORT)])
    await turnsUntil(() => answer !== undefined)
    await publisher.sign({ report: null })
    server.fetch = honestFetch
    const later = check(REPORT)
    answer?.()
    await expect(later).rejects.toThrowCode('WORK_REFUSED')
    await earlier
  })

  it('hold up known work for five seconds, and a refusal for the 60 seconds of a file', async () => {
    const { open, server, honestFetch, publisher, warnings } = await signWork()
    const { check } = await open()
    await check(REPORT)
    const pass = holdTimers()
    server.fetch = silence
    const [known, unknown] = [watch(check(REPORT)), watch(check(NEW_WORK))]
    await nextTurn()
    await pass(4999)
    expect(known.isSettled).toBe(false)
    await pass(1)
    await known.work
    await pass(54_999)
    expect([unknown.isSettled, warnings()]).toEqual([false, []])
    await pass(1)
    await expect(unknown.work).rejects.toMatchObject({ code: 'WORK_REFUSED', cause: { code: 'SOURCE_UNREACHABLE' } })
    expect(warnings()).toEqual([expect.stringContaining('no answer in time')])

    server.fetch = honestFetch
    await publisher.sign({ report: null })
    await expect(check(REPORT)).rejects.toThrowCode('WORK_REFUSED')
  })

  it('allow new work whose signature takes longer than five seconds', async () => {
    const { open, server, honestFetch, publisher } = await signWork()
    const { check } = await open()
    await check(REPORT)
    await publisher.sign({ new: NEW_WORK })
    const pass = holdTimers()
    const delay = new Promise((resolve) => setTimeout(resolve, 30_000))
    server.fetch = async (name, maxBytes) => await delay.then(async () => await honestFetch(name, maxBytes))
    const checked = watch(check(NEW_WORK))
    await pass(29_999)
    expect(checked.isSettled).toBe(false)
    await pass(1)
    await checked.work
  })

  it('tell an idle worker of a withdrawal within a minute', async () => {
    const { open, server, publisher, keepPublication, memory } = await signWork()
    const pass = holdTimers()
    const { check } = await open()
    await check(REPORT)
    const beforeWithdrawal = keepPublication()
    await publisher.sign({ report: null })
    const seenBefore = statSync(seenFileIn(memory)).ino
    server.requests.length = 0
    await pass(59_999)
    expect(server.requests).toEqual([])
    await pass(1)
    await turnsUntil(() => statSync(seenFileIn(memory)).ino !== seenBefore)
    server.fetch = beforeWithdrawal
    await expect(check(REPORT)).rejects.toThrowCode('WORK_REFUSED')
  })

  it("emit one warning for each new failure, without the source's text", async () => {
    const { open, server, honestFetch, warnings } = await signWork()
    const { check } = await open()
    const garbage = async () => Buffer.from('{"forged\\nline":')
    for (const fetch of [honestFetch, outage, outage, garbage, garbage, honestFetch, garbage]) {
      server.fetch = fetch
      await check(REPORT)
    }
    const causes = warnings().map((warning) => /cannot be asked|not strict JSON/.exec(warning)?.[0])
    expect(causes).toEqual(['cannot be asked', 'not strict JSON', 'not strict JSON'])
    expect(warnings().join()).not.toMatch(/forged|down/)
  })
})

describe('the directory of a work check', () => {
  it('keeps a withdrawal through a restart, and lets other work run without the source', async () => {
    const { open, server, publisher, keepPublication, card } = await signWork()
    const beforeWithdrawal = keepPublication()
    await publisher.sign({ report: null })
    const first = await open()
    await first.check(BILL, pinFile(card))
    await first.close()

    server.fetch = beforeWithdrawal
    const { check } = await open()
    await expect(check(REPORT)).rejects.toMatchObject({ code: 'WORK_REFUSED', cause: { code: 'METADATA_ROLLED_BACK' } })
    server.fetch = outage
    expect((await check(BILL, pinFile(card))).files.size).toBe(1)
  })

  it('does not open with a damaged or a lost memory', async () => {
    const { open, memory } = await signWork()
    const first = await open()
    await first.check(REPORT)
    await first.close()
    writeFileSync(seenFileIn(memory), '{')
    await expect(open()).rejects.toThrowCode('STATE_DAMAGED')
    await expect(open()).rejects.toThrow('use a new reader key')
    rmSync(seenFileIn(memory))
    await expect(open()).rejects.toThrowCode('STATE_LOST')
  })

  it('is created again by a running worker, which goes on learning of withdrawals', async () => {
    const { open, memory, publisher, server, keepPublication } = await signWork()
    const first = await open()
    await first.check(REPORT)
    const beforeWithdrawal = keepPublication()
    rmSync(memory, { recursive: true })
    await publisher.sign({ report: null })
    await expect(first.check(REPORT)).rejects.toThrowCode('WORK_REFUSED')
    await first.close()
    server.fetch = beforeWithdrawal
    await expect((await open()).check(REPORT)).rejects.toThrowCode('WORK_REFUSED')
  })

  it('cannot hide a withdrawal by refusing a write, and gets the withdrawal later', async () => {
    const { open, memory, publisher, server, keepPublication, card, warnings } = await signWork()
    const first = await open()
    await first.check(REPORT)
    const beforeWithdrawal = keepPublication()
    // A file in place of the directory fails each write, also under root.
    renameSync(memory, `${memory}.away`)
    writeFileSync(memory, '')
    await publisher.sign({ report: null })
    await expect(first.check(REPORT)).rejects.toMatchObject({ code: 'WORK_REFUSED', cause: { code: 'STATE_FAILED' } })
    server.fetch = beforeWithdrawal
    await expect(first.check(REPORT)).rejects.toThrowCode('WORK_REFUSED')
    expect((await first.check(BILL, pinFile(card))).files.size).toBe(1)
    expect(warnings()).toEqual([expect.stringContaining('give one that this user can write')])

    rmSync(memory)
    renameSync(`${memory}.away`, memory)
    await first.check(BILL, pinFile(card))
    await first.close()
    await expect((await open()).check(REPORT)).rejects.toThrowCode('WORK_REFUSED')
  })

  it('serves the key of a renewed root too', async () => {
    const { open, publisher } = await signWork()
    const first = await open()
    await first.check(REPORT)
    await first.close()
    await publisher.rotate('root')
    const readerKey = await publisher.addReader({ zone: 'pay', name: 'new' })
    expect((await (await open({ readerKey })).check(REPORT)).isOutputOpen).toBe(true)
  })
})

describe('close', () => {
  it('rejects the checks that wait and all later ones, and ends the refreshes without a warning', async () => {
    const { open, server, warnings } = await signWork()
    const pass = holdTimers()
    const workCheck = await open()
    const { recheck } = await workCheck.check(REPORT)
    server.fetch = silence
    server.requests.length = 0
    const waiting = [watch(workCheck.check(REPORT)), watch(workCheck.check(NEW_WORK))]
    await turnsUntil(() => server.requests.length > 0)
    await workCheck[Symbol.asyncDispose]()
    for (const { work } of waiting) await expect(work).rejects.toThrowCode('ALREADY_CLOSED')
    await expect(workCheck.check(REPORT)).rejects.toThrowCode('ALREADY_CLOSED')
    await expect(recheck(new Map())).rejects.toThrowCode('ALREADY_CLOSED')
    await workCheck.close()
    expect(vi.getTimerCount()).toBe(0)
    await pass(120_000)
    expect([server.requests.length, warnings()]).toEqual([1, []])
  })

  it('follows an opening that has not waited for a silent source', async () => {
    const { open, server } = await signWork()
    server.fetch = silence
    const { check, close } = await open()
    const waiting = watch(check(REPORT))
    await close()
    await expect(waiting.work).rejects.toThrowCode('ALREADY_CLOSED')
  })
})
