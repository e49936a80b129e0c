import { errorCodeOf } from '@leastwise/base'
import { type ListWatch, waitAtMost } from '@leastwise/base/node'
import { parseCertificate } from '../../../certificate/certificate.ts'
import { createCrl } from '../../../crl/crl.ts'
import { IdentityError } from '../../../errors.ts'
import { evictionsIn } from '../../../eviction/eviction-book.ts'
import { EVICTION_LIST_LIFETIME_MS } from '../../../eviction/eviction-publisher.ts'
import { type ListSigner, signList } from '../../../eviction/signed-list.ts'
import { SKEW_TOLERANCE_MS } from '../../../renewal/skew.ts'
import { createCsr } from '../../../request/csr.ts'
import { trustBundleOf } from '../../../rotation/bundles.ts'
import { parseCertificateChain } from '../../../verifying/chain.ts'
import { createNodeKey, exportPrivateKey, openSigner } from '../../keys/signer.ts'
import { listSignerId } from '../list-roots.ts'
import { authorityOf, type CaState, type ListKey } from './ca-events.ts'
import type { Issuer, Issuers } from './ca-issuers.ts'
import type { CaLog } from './ca-log.ts'
import { targetOf } from './ca-rotation.ts'
import { keepLists, MAX_REUSED } from './kept-lists.ts'
import { createListHistory, isSignedSince, type Listed, type ListStep, markOf } from './list-history.ts'

/** An unchanged list is reused for this long, so that many machines can ask for it often. */
const REUSE_MS = 60_000
/** While the stored list key is valid, an eviction waits only this long for a new one from the external CA. */
const LIST_KEY_WAIT_MS = 2000

/** The signed forms of one list. The whole list has no base. */
interface SignedLists {
  readonly step: ListStep
  readonly at: number
  readonly byBase: Map<ListStep | undefined, Promise<string>>
}

/** Signs the state of a CA: as a list for `identity.updateEvictions`, and as a CRL for other software. */
export interface CaPublisher {
  readonly list: () => Promise<string>
  readonly since: NonNullable<ListWatch['since']>
  readonly isFresh: NonNullable<ListWatch['isFresh']>
  readonly crl: (lifetimeMs: number) => Promise<string>
}

const asListSigner = ({ privateKey, chain }: ListKey): ListSigner => ({
  signer: openSigner(Buffer.from(privateKey, 'base64')),
  chain: parseCertificateChain(chain),
})

function listedIn(state: CaState): Listed {
  const target = targetOf(state)
  const hasRotated = target !== null || state.formerRoots.length > 0
  const roots = hasRotated ? trustBundleOf(authorityOf(state)) + (target?.crossSigned ?? '') : ''
  return { number: state.listNumber, book: state.book, roots }
}

async function renewListKey(log: CaLog, { lifetimeMs }: Issuers, issuer: Issuer, root: string): Promise<ListKey> {
  const key = createNodeKey()
  const { clusterId } = authorityOf(log.state())
  const grant = { nodeId: listSignerId(clusterId), role: 'manager', clusterId, lifetimeMs } as const
  const { chain } = await issuer.issue(await createCsr(key), grant, log.times().now)
  const listKey = { root, chain, privateKey: Buffer.from(exportPrivateKey(key)).toString('base64') }
  await log.commit(() => [{ type: 'list-key-stored', ...listKey }])
  return listKey
}

export function createCaPublisher(log: CaLog, issuers: Issuers): CaPublisher {
  const { clusterId } = authorityOf(log.state())
  /** The root whose lists a list key signs. They need no call of another service. */
  let externalRoot = ''

  /** Each machine trusts the current root until the end of a rotation, so that root signs. */
  const signerOf = async (state: CaState, now: number): Promise<ListSigner> => {
    const { certificate: root } = authorityOf(state).roots[0]
    const issuer = await issuers.of(state, root)
    if (issuer.local !== null) return { signer: issuer.local.signer, chain: [] }
    externalRoot = root
    // The key is stored, so that evictions still reach the machines while the external CA is down.
    const stored = state.listKey?.root === root ? state.listKey : null
    const { notBefore, notAfter } = parseCertificateChain(stored?.chain ?? root)[0] ?? parseCertificate(root)
    if (stored !== null && notBefore <= now && now < (notBefore + notAfter) / 2) return asListSigner(stored)
    const renewal = renewListKey(log, issuers, issuer, root)
    if (stored === null || now > notAfter) return asListSigner(await renewal)
    let key = stored
    const replaced = renewal.then((next) => (key = next)).catch(() => undefined)
    await (now < notBefore ? replaced : waitAtMost(replaced, LIST_KEY_WAIT_MS))
    return asListSigner(key)
  }

  const history = createListHistory(listedIn(log.state()))
  const sign = async (state: CaState, now: number, base?: ListStep): Promise<string> => {
    const issuedAt = Math.floor(now / 1000) * 1000
    const times = { issuedAt, validUntil: issuedAt + EVICTION_LIST_LIFETIME_MS }
    const head = { clusterId, sequence: state.listNumber, base: base?.number ?? 0, ...times }
    return Buffer.from(await signList(head, history.entries(base), await signerOf(state, now))).toString('base64')
  }

  let signed: SignedLists | null = null
  const since: CaPublisher['since'] = async (held) => {
    const state = log.state()
    const { now } = log.times()
    const step = history.record(listedIn(state))
    if (signed?.step !== step || Math.abs(now - signed.at) >= REUSE_MS) signed = { step, at: now, byBase: new Map() }
    const { at, byBase } = signed
    const base = history.baseOf(held, now)
    const list = byBase.get(base) ?? sign(state, now, base)
    if (base === undefined || byBase.size < MAX_REUSED) byBase.set(base, list)
    try {
      return { mark: markOf(step, at), list: await list }
    } catch (error) {
      byBase.delete(base)
      throw error
    }
  }
  const kept = keepLists(since, history, () => ({ step: history.record(listedIn(log.state())), ...log.times() }))
  const needsSigner = (): boolean => {
    const [root] = log.state().roots
    return root?.privateKey === null && root.certificate !== externalRoot
  }
  let crlNumber = 0
  return {
    since: async (held) => await (needsSigner() ? kept.since(held) : since(held)),
    isFresh: (mark) => {
      const { now } = log.times()
      return isSignedSince(mark, signed !== null && Math.abs(now - signed.at) < REUSE_MS ? signed.at : now)
    },
    list: async () => {
      await log.sync()
      return (await (needsSigner() ? kept.signWhole() : since(''))).list
    },
    crl: async (lifetimeMs) => {
      let number = 0
      const state = await log
        .commit((newest) => {
          number = crlNumber = Math.max(crlNumber, newest.crlNumber) + 1
          return [{ type: 'counters-raised', crlNumber }]
        })
        // A server refuses every client when its CRL has expired. The next start raises the number to its time.
        .catch((error: unknown) => {
          if (errorCodeOf(error) !== 'DISK_FULL') throw error
          return log.state()
        })
      const { now } = log.times()
      // A server whose clock is behind would refuse every client while the CRL is not yet valid.
      const terms = { number, thisUpdate: now - SKEW_TOLERANCE_MS, nextUpdate: now + lifetimeMs }
      const crls = state.roots.map(async ({ certificate }) => {
        const { local } = await issuers.of(state, certificate)
        return local === null ? '' : (await createCrl(local, evictionsIn(state.book), terms)).pem
      })
      const pem = (await Promise.all(crls)).join('')
      if (pem !== '') return pem
      throw new IdentityError('CRL_ISSUER_UNFIT', 'an external CA has the key of the root; get the CRL from that CA')
    },
  }
}
