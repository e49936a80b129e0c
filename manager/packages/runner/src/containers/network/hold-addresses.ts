import { type EngineApi, getNestedField, isSuccessStatus, START_TIMEOUT_MS } from '../engine/engine-api.ts'
import type { TrialContainer } from '../trial-container.ts'

export interface HoldAddressesOptions {
  readonly api: EngineApi
  readonly network: string
  /** Creates a container on the network that does nothing but wait. */
  readonly createPlaceholder: (number: number) => Promise<TrialContainer>
  readonly signal: AbortSignal
}

/** The placeholders of one reconnection. Disposal removes them. */
export interface AddressHolder extends AsyncDisposable {
  /** Takes the free addresses below this one, as far as placeholders can start. */
  readonly holdBelow: (address: string) => Promise<void>
}

/** A copy has had the lowest free address at its start. So only containers that have ended since then leave gaps. */
const MAX_PLACEHOLDERS = 32

/** Converts an IPv4 address, with or without a prefix length. Returns NaN for anything else. */
const toNumber = (address: unknown): number =>
  /^\d+(?:\.\d+){3}/
    .exec(String(address))?.[0]
    .split('.')
    .reduce((sum, part) => sum * 256 + Number(part), 0) ?? Number.NaN

/** Counts the free addresses below `address`, from the engine's description of a network. */
export function countFreeAddressesBelow(address: string, network: unknown): number {
  const own = toNumber(address)
  const pools = [getNestedField(network, 'IPAM', 'Config')].flat()
  const firstOf = (pool: unknown): number => {
    const [subnet, range] = [toNumber(getNestedField(pool, 'Subnet')), toNumber(getNestedField(pool, 'IPRange'))]
    return range > subnet ? range : subnet + 1
  }
  const first = Math.max(...pools.map(firstOf).filter((one) => one <= own))
  if (!Number.isFinite(first)) return 0
  const valuesOf = (object: unknown): readonly unknown[] => Object.values(object ?? {})
  const taken = [
    ...pools.flatMap((pool) => [
      getNestedField(pool, 'Gateway'),
      ...valuesOf(getNestedField(pool, 'AuxiliaryAddresses')),
    ]),
    ...valuesOf(getNestedField(network, 'Containers')).map((one) => getNestedField(one, 'IPv4Address')),
    // Without a gateway in its description, a network has it at the first address.
    ...(pools.some((pool) => toNumber(getNestedField(pool, 'Gateway')) > 0) ? [] : [null]),
  ].map((one) => (one === null ? first : toNumber(one)))
  return own - first - new Set(taken.filter((one) => one >= first && one < own)).size
}

export async function readAddress(
  { api, network, signal }: Omit<HoldAddressesOptions, 'createPlaceholder'>,
  name: string,
): Promise<string> {
  const { body } = await api.call({ method: 'GET', path: `/containers/${name}/json`, signal })
  const address = getNestedField(body, 'NetworkSettings', 'Networks', network, 'IPAddress')
  return typeof address === 'string' ? address : ''
}

/**
 * The engine takes a wish for an address only on a network that was created with a subnet. On other networks it gives
 * the lowest free address. So a container keeps its address there only while all lower ones are taken.
 */
export function createAddressHolder(options: HoldAddressesOptions): AddressHolder {
  const { api, network, signal } = options
  const placeholders: TrialContainer[] = []
  return {
    holdBelow: async (address) => {
      const { body } = await api.call({ method: 'GET', path: `/networks/${encodeURIComponent(network)}`, signal })
      for (let free = countFreeAddressesBelow(address, body); free > 0; free -= 1) {
        if (placeholders.length >= MAX_PLACEHOLDERS) return
        const placeholder = await options.createPlaceholder(placeholders.length).catch(() => null)
        if (placeholder === null) return
        placeholders.push(placeholder)
        const path = `/containers/${placeholder.name}/start`
        if (!isSuccessStatus((await api.call({ method: 'POST', path, signal }, START_TIMEOUT_MS)).status)) return
        if (!(toNumber(await readAddress(options, placeholder.name)) < toNumber(address))) return
      }
    },
    [Symbol.asyncDispose]: async () => {
      await Promise.all(placeholders.map(async (one) => await one[Symbol.asyncDispose]()))
    },
  }
}
