import { expect, it } from 'vitest'
import { formatWarning } from '../../../packages/cli/src/commands/overview-command.ts'
import { createNewCluster } from '../../../packages/manager/src/founding/new-cluster.ts'
import { listStateWarnings } from '../../../packages/manager/src/operations/health/warnings.ts'
import { decideCluster, emptyCluster, evolveCluster } from '../../../packages/manager/src/state/cluster-decider.ts'
import { currentRootCertificate, requireFoundedAuthority } from '../../../packages/manager/src/state/founded-cluster.ts'

const DAY_MS = 86_400_000
const CFSSL = { urls: ['https://ca.example'] }

/** Returns the line of `status` 100 days before the root's end, and the time 90 days before that end. */
async function warningWith(externalCa: typeof CFSSL | null, hasRootKey: boolean) {
  const founded = decideCluster(emptyCluster, (await createNewCluster(Date.now())).orders).reduce(
    evolveCluster,
    emptyCluster,
  )
  const authority = requireFoundedAuthority(founded)
  const roots = hasRootKey ? authority.roots : [{ ...authority.roots[0], privateKey: null }]
  const { notAfter } = currentRootCertificate(founded)
  const now = notAfter - 100 * DAY_MS
  const context = {
    store: { state: () => ({ ...founded, authority: { ...authority, roots } }) },
    presence: { fleet: { waiting: () => [], removed: () => [], held: () => [] } },
    engine: {},
    externalCa,
    now: () => now,
  }
  const warning = listStateWarnings(context as never, [], now).find(({ kind }) => kind === 'root-ending')!
  return { line: formatWarning(warning, now), failsFrom: new Date(notAfter - 90 * DAY_MS).toISOString() }
}

it('the warning root-ending says from when renewals with cfssl can fail', async () => {
  const { line, failsFrom } = await warningWith(CFSSL, false)
  expect(line).toContain(`With cfssl, renewals can fail from ${failsFrom}. Bring in a new one`)
})

it.each([
  ['in the log', null, true],
  ['in a KMS', null, false],
  ['in the log, while cfssl waits for the next root', CFSSL, true],
])('the warning root-ending has only one date for a key %s', async (_place, externalCa, hasRootKey) => {
  const { line } = await warningWith(externalCa, hasRootKey)
  expect(line).toMatch(/^The root certificate ends in [^.]+\. Bring in a new one/)
})
