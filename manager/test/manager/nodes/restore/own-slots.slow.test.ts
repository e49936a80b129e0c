import * as contract from '@leastwise/contract'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { MINUTE_MS, openBed } from './restore-bed.ts'

/** Version 2 is deployed after the dump. The dump is put back, and nothing tells the manager. */
async function loseDeploy(options = {}) {
  const cluster = await openBed()
  const shop = await cluster.openShop()
  await shop.deploy(1, { secrets: { db: 'db' }, restartOnSecretChange: true })
  const putBack = await cluster.dump()
  await shop.deploy(2)
  shop.steps.length = 0
  await putBack(options)
  await cluster.soon('the session', () => cluster.isReady(shop.worker))
  await cluster.bed.advance(MINUTE_MS)
  return { ...cluster, ...shop, conditions: async () => (await cluster.manager().status()).conditions ?? [] }
}

describe('a copy that was deployed after a dump', () => {
  it("keeps running without secrets, and status names it as the node's claim", async () => {
    const { bed, manager, restart, steps, worker, conditions, warning } = await loseDeploy()
    await manager().secrets.update('db', 'birch')
    await restart()
    await bed.advance(MINUTE_MS)
    expect([steps, await warning('restored')]).toEqual([[], undefined])
    const reason = expect.stringContaining(`the node ${worker.id} says that its copy is newer`) as string
    expect(await conditions()).toMatchObject([{ kind: 'service-failing', service: 'shop', nodeId: worker.id, reason }])
    expect(manager().services.inspect('shop').tasks).toMatchObject([{ state: 'running', secrets: [] }])
  })

  it.each([
    ['an update', 3],
    ['service restart', 1],
  ])('is replaced by %s', async (how, version) => {
    const { manager, soon, steps, apply, conditions } = await loseDeploy()
    await (how === 'an update' ? apply(version) : manager().services.restart('shop'))
    await soon('the replacement', () => steps.length > 1)
    expect([steps.toSorted(), await conditions()]).toEqual([[`start ${version}`, 'stop 2'], []])
  })

  it('returns to the stored version with learnFromNodes: false', async () => {
    const { soon, steps } = await loseDeploy({ learnFromNodes: false })
    await soon('the replacement', () => steps.length > 1)
    expect(steps.toSorted()).toEqual(['start 1', 'stop 2'])
  })
})

describe('a worker that reports a copy which it was never given', () => {
  const invented = 'shop:1:invented:0123456789ab'
  async function claim(by: 'other' | 'worker', report: (own: string, fingerprint: string) => string) {
    const { bed, manager, join, openShop, restart, soon, isReady } = await openBed()
    const { worker, steps } = await openShop()
    const other = await join('other')
    const before = manager().services.inspect('shop').tasks
    const format = contract.formatWorkReport
    const lie = vi.spyOn(contract, 'formatWorkReport').mockImplementation((copies, ...rest) => {
      const [own, [task]] = [format(copies, ...rest), copies]
      return (task === undefined) === (by === 'other') ? report(own, task ? contract.fingerprintOfWork(task) : '') : own
    })
    onTestFinished(() => lie.mockRestore())
    await restart()
    await soon('the sessions', () => isReady(worker) && isReady(other))
    await bed.advance(1000)
    return { isKept: manager().services.inspect('shop').tasks[0]?.id === before[0]?.id, steps }
  }

  it('takes its own slot', async () => {
    expect((await claim('worker', () => invented)).isKept).toBe(false)
  })

  it.each<[string, Parameters<typeof claim>]>([
    ["another node's slot", ['other', () => invented]],
    ['a slot whose task it reports too', ['worker', (own) => `${invented} ${own}`]],
    ['a slot whose task has the same definition', ['worker', (_, fingerprint) => `shop:1:invented:${fingerprint}`]],
    ['a slot or a service that does not exist', ['worker', () => 'shop:2:a:0123456789ab blog:1:b:0123456789ab']],
  ])('does not get %s', async (_title, given) => {
    expect(await claim(...given)).toEqual({ isKept: true, steps: ['start 1'] })
  })
})
