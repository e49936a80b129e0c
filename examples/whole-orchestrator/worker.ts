import { type CaOptions, type IdentityClients, openIdentity } from 'leastwise/identity/node'
import { type Call, codeOf, type Home, type Message, type Method } from './protocol.js'

export interface WorkerOptions extends Pick<CaOptions, 'clock'> {
  readonly home: Home
  readonly call: Call
  /** The answer of the command `invite`. Only the first start needs it. */
  readonly invitation: { readonly token?: string; readonly trustBundle?: string }
  readonly log: (line: string) => void
}

export async function openWorker({ home, call, invitation, log, ...shared }: WorkerOptions) {
  const request = async (via: IdentityClients, method: Method, message: Message): Promise<string> => {
    log('requesting a certificate')
    return await call(via, method, message)
  }
  const me = await openIdentity({
    ...shared,
    ...home,
    ...invitation,
    join: async (csr, via) => await request(via, 'Join', { csr, token: invitation.token }),
    renew: async (csr, via) => await request(via, 'Renew', { csr }),
    onRenewalFailed: (error) => log(`will try again: ${codeOf(error)}`),
  })
  return {
    me,
    /** Gets the signed list. It brings evictions, a new role and a new root. The identity then renews by itself. */
    poll: async (): Promise<void> => await me.updateEvictions(await call(me, 'List', {})),
    /** The managers accept commands only after a promotion. */
    operate: async (command: string): Promise<string> => await call(me, 'Operate', { command }),
  }
}
