import type { Certificate, Membership } from '@leastwise/identity'
import type { Announce } from '../../contract/events.ts'
import { type ChangingTrust, type Door, trustOfConnection } from '../../services/service-connections.ts'
import { createServiceTls, type OwnedServiceTls } from '../../services/service-tls.ts'
import { tlsOf } from '../keys/identity-views.ts'
import type { ManagerIdentity } from '../keys/manager-keys.ts'
import type { Identifying } from '../nodes/identify.ts'
import type { Standing } from '../nodes/standing.ts'

/**
 * A manager's TLS for the services of its host. A member node is identified by its certificate. Every other peer is
 * anonymous.
 */
export interface ManagerTls extends Pick<OwnedServiceTls, 'end' | 'recheck' | 'tls'> {
  readonly adopt: (identity: ManagerIdentity) => void
}

export interface ManagerTlsOptions {
  readonly identifying: Identifying
  readonly standing: Standing
  readonly members: () => Membership
  readonly roots: ChangingTrust<readonly Certificate[]>
  readonly announce: Announce
}

export function createManagerTls(first: ManagerIdentity, options: ManagerTlsOptions): ManagerTls {
  const { identifying, standing, members, roots, announce } = options
  const door: Door = () => {
    const verified = trustOfConnection(roots)
    // A node may renew while this handshake is in progress.
    let atBegin: Membership | null = members()
    return {
      identify: (socket) => {
        const { result: peer } = verified((trusted) => identifying.identify(socket, trusted))
        if (peer !== null && atBegin !== null) standing.noteMember(peer, atBegin)
        atBegin = null
        return peer
      },
      judge: (socket, peer) => {
        const isSuperseded = standing.judgeOpen(peer) === 'superseded'
        const { verdict } = verified((trusted) => identifying.verify(socket, trusted))
        return isSuperseded ? 'drain' : verdict
      },
    }
  }
  const { tls, end, update, recheck } = createServiceTls(tlsOf(first), { door, announce })
  return {
    tls,
    end,
    recheck,
    adopt: (identity) => {
      update(tlsOf(identity))
      recheck()
    },
  }
}
