import { BILL, pinFile, REPORT, signWork } from '../blocks/trust/work-check-support.ts'
import { decision } from './support/decision.ts'

for (const [what, change] of Object.entries({
  'another command': { command: ['/bin/sh'] },
  'another variable': { env: { MODE: 'test' } },
  'another sealed secret': { sealed: { pin: 'other' } },
  'another time limit': { timeoutMs: 600_000 },
}))
  decision(`a work check refuses ${what}`, async () => {
    const { open, card } = await signWork()
    const { check } = await open()
    return { bad: { ...BILL, ...change }, good: BILL, run: async (work) => await check(work, pinFile(card)) }
  })

decision('a work check refuses a variable that is not signed', async () => {
  const { check } = await (await signWork()).open()
  return {
    bad: { ...REPORT, env: { LD_PRELOAD: '/tmp/a.so' } },
    good: { env: {} },
    run: check,
    accepts: { 'env: omitted, undefined': 'optional' },
  }
})

decision('recheck refuses a former value', async () => {
  const { open, card, seal } = await signWork()
  const { recheck } = await (await open()).check(BILL, pinFile(card))
  const good = { file: await seal('card', '1111') }
  return { bad: { file: card }, good, run: async ({ file }) => await recheck(pinFile(file)) }
})
