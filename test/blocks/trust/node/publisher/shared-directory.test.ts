import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { errorCodeOf } from '@leastwise/base'
import { clearWrapper } from 'leastwise/raftlog'
import { createPublisher, openPublisher } from 'leastwise/trust/node'
import { expect, it, vi } from 'vitest'
import { tempDir } from '../../../../support/temp-dir.ts'

it('publishers of one directory take turns, so that a renewal undoes no revocation', async () => {
  const options = { directory: tempDir(), wrapper: clearWrapper }
  const operator = await createPublisher(options)
  await operator.sign({ old: { command: ['/bin/false'] } })
  const [timer, build] = [await openPublisher(options), await openPublisher(options)]
  await Promise.all([operator.sign({ old: null }), timer.renew(), build.sign({ fresh: { command: ['/bin/true'] } })])
  expect((await operator.list()).map(({ name }) => name)).toEqual(['fresh'])
})

it('a publisher reads while another one changes the directory, and needs no lock for that', async () => {
  const options = { directory: tempDir(), wrapper: clearWrapper }
  const operator = await createPublisher(options)
  const reader = await openPublisher(options)
  operator.beforePublishing?.(async () => {
    await Promise.all([reader.list(), reader.policy(), reader.status()])
    expect(await reader.compare((await reader.publicFiles()) ?? new Map())).toBe('current')
  })
  expect(await operator.renew()).toBeNull()
})

it('one of three createPublisher calls makes the repository, which the others can then open', async () => {
  const options = { directory: tempDir(), wrapper: clearWrapper }
  const createOrOpen = async (name: string): Promise<unknown> => {
    const created = await createPublisher(options).catch(errorCodeOf)
    const publisher = typeof created === 'object' && created !== null ? created : await openPublisher(options)
    await publisher.sign({ [name]: { command: [`/bin/${name}`] } })
    return created === publisher ? 'created' : created
  }
  const outcomes = await Promise.all(['a', 'b', 'c'].map(createOrOpen))
  expect(outcomes.sort()).toEqual(['STATE_EXISTS', 'STATE_EXISTS', 'created'])
  const signed = await (await openPublisher(options)).list()
  expect(signed.map(({ name }) => name).sort()).toEqual(['a', 'b', 'c'])
  expect(readdirSync(join(options.directory, 'keys')).filter((name) => name.endsWith('.key'))).toHaveLength(3)
})

it('openPublisher waits for a repository that is being created', async () => {
  const options = { directory: tempDir(), wrapper: clearWrapper }
  let opening: ReturnType<typeof openPublisher> | undefined
  const wrap: typeof clearWrapper.wrap = (key) => {
    opening ??= openPublisher(options)
    return clearWrapper.wrap(key)
  }
  await createPublisher({ ...options, wrapper: { ...clearWrapper, wrap } })
  expect(await (await opening!).list()).toEqual([])
})

it('a start on a finished repository changes no file, which would wake a watcher', async () => {
  const options = { directory: tempDir(), wrapper: clearWrapper }
  await createPublisher(options)
  const changedAt = (): bigint => statSync(join(options.directory, 'keys'), { bigint: true }).mtimeNs
  const before = changedAt()
  await expect(createPublisher(options)).rejects.toThrowCode('STATE_EXISTS')
  await (await openPublisher(options)).list()
  expect(changedAt()).toBe(before)
})

it('a publisher gives up if another one keeps the directory for a minute', async () => {
  const options = { directory: tempDir(), wrapper: clearWrapper }
  const [holder, waiting] = [await createPublisher(options), await openPublisher(options)]
  holder.beforePublishing?.(async () => {
    let now = Date.now()
    using _clock = vi.spyOn(Date, 'now').mockImplementation(() => (now += 30_000))
    await expect(waiting.sign({ late: { command: ['/bin/true'] } })).rejects.toThrow('another publisher has used')
  })
  await holder.renew()
  expect(await waiting.list()).toEqual([])
  expect.assertions(2)
})
