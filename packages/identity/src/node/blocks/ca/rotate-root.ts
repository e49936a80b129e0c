// The start of a root rotation of `openCa`.

import { equalBytes } from '@leastwise/base'
import { emitWarning } from '@leastwise/base/node'
import { parseCertificate } from '../../../certificate/certificate.ts'
import { IdentityError } from '../../../errors.ts'
import { EVICTION_MARGIN_MS } from '../../../membership/membership.ts'
import { MAX_CHAIN_CERTIFICATES } from '../../../verifying/chain.ts'
import { authorityOf, type CaState } from './ca-events.ts'
import { type Issuers, tryExternalCa } from './ca-issuers.ts'
import type { CaLog } from './ca-log.ts'
import { type CaRootOptions, isKeyFile, prepareRoot, readRoot } from './ca-root.ts'
import { decideRotationStart, isExposed, markExposed, targetOf } from './ca-rotation.ts'
import { checkPermitsRoles } from './permitted-roles.ts'

type Rotation = CaRootOptions & { readonly exposed?: boolean }

/** An older backup has the key of a former root, and so may a thief. */
function checkUnusedKey({ roots, formerRoots }: CaState, root: string): void {
  const { publicKey } = parseCertificate(root)
  const used = [...formerRoots, ...roots.map(({ certificate }) => certificate)]
  if (used.some((pem) => equalBytes(parseCertificate(pem).publicKey, publicKey)))
    throw new IdentityError('ROTATION_TARGET_UNFIT', 'this CA has used that key before; after a leak, give a new key')
}

/** Returns whether this call has started a rotation. */
export async function rotateRoot(
  log: CaLog,
  issuers: Issuers,
  opened: CaRootOptions,
  givenRotation: Rotation,
): Promise<boolean> {
  const { exposed = false } = givenRotation
  const wanted = givenRotation.root === undefined ? null : readRoot(givenRotation.root).pem
  const state = await log.sync()
  const { roots, aims } = authorityOf(state)
  const under = targetOf(state)?.root.certificate ?? null
  if (under !== null && wanted !== null && wanted !== under)
    throw new IdentityError('ROTATION_PHASE', 'a rotation to another root is under way; let it end first')
  if (under !== null && exposed && !isExposed(state))
    throw new IdentityError(
      'ROTATION_PHASE',
      'a rotation without exposed: true is under way; let it end first, and repeat this call',
    )
  if (wanted === roots[0].certificate && state.roots[0]?.privateKey === null && isKeyFile(givenRotation.key))
    throw new IdentityError(
      'ROTATION_TARGET_UNFIT',
      'root is the current root; give another root, or pass key to openCa',
    )
  // Only the retry of an exposed rotation that has ended may name the current root.
  if (exposed && wanted === roots[0].certificate && state.exposedUntil === undefined) checkUnusedKey(state, wanted)
  // A program may repeat that call at each start, so a later leak of this root can only get a warning.
  if (exposed && wanted === roots[0].certificate)
    emitWarning(
      'ca.rotateRoot: root is the current root, so nothing was replaced; if its key has leaked, give a new root',
      { code: 'LEASTWISE_ROOT_UNCHANGED' },
    )
  if (under !== null || wanted === roots[0].certificate) return false
  if (givenRotation.key === undefined && wanted === null && state.roots[0]?.privateKey === null)
    throw new TypeError('ca.rotateRoot: the key of the root is not stored, so the CA makes no new key; give key')
  const { now, trustedTime } = log.times()
  // A new root is backdated by a week, because the trusted time may be ahead. So it also expires a week earlier.
  const since = trustedTime - EVICTION_MARGIN_MS
  const { root: _root, key: _key, ...providers } = opened
  const naming = {
    now: wanted === null ? since : now,
    lifetimeMs: issuers.lifetimeMs,
    commonName: `swarm-ca-${aims + 2}`,
  }
  const { signer, ...root } = await prepareRoot({ ...providers, ...givenRotation }, naming)
  if (exposed) checkUnusedKey(state, root.certificate)
  if (signer === null) await tryExternalCa(opened, root.certificate, issuers.lifetimeMs, now)
  const current = await issuers.forRoot(state, roots[0].certificate)
  const at = current.local === null ? Math.floor(now) : Math.max(since, parseCertificate(root.certificate).notBefore)
  const crossSigned = await current.crossSign({ ...root, signer }, at)
  const next = await issuers.add({ ...root, signer })
  if (next.local !== null) checkPermitsRoles(state, next.local)
  // During the rotation, each chain also has the cross-signed root.
  if (next.intermediates.length + 2 > MAX_CHAIN_CERTIFICATES)
    throw new IdentityError(
      'ROTATION_TARGET_UNFIT',
      'the external CA has two intermediates; configure it to sign with the intermediate that is directly below the root',
    )
  let isFirst = false as boolean
  const after = await log.commit((newest) => {
    isFirst = authorityOf(newest).aims === aims
    if (!isFirst) return []
    return [...decideRotationStart(newest, root, crossSigned, at), ...(exposed ? [markExposed(at)] : [])]
  })
  // Another process has started a rotation first.
  const isOther = wanted !== null && after.roots.every(({ certificate }) => certificate !== wanted)
  if (isOther || (!isFirst && exposed)) return await rotateRoot(log, issuers, opened, givenRotation)
  return isFirst
}
