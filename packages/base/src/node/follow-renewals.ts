// We copy the options of a call, so that a host cannot change them by mistake. But a host may renew a certificate or a
// login inside its own object. This file lets our copy follow such a renewal.

import { X509Certificate } from 'node:crypto'
import { copySettings } from '../copies/copy-argument.ts'

type Fields = Readonly<Record<string, unknown>>

/** Names the holder of a certificate or of a login. */
function holderOf({ certificateChain, host, username }: Fields): string {
  try {
    return new X509Certificate(certificateChain as string).subject
  } catch {
    return JSON.stringify([host, username])
  }
}

function follow(given: unknown): unknown {
  if (Array.isArray(given)) return given.map(follow)
  const source = given as Fields
  let kept = copySettings(source, ['managers'])
  if (kept === source) return given
  const names = Object.keys(kept)
  const current = (): Fields => {
    const hasNewText = names.some((name) => typeof source[name] === 'string' && source[name] !== kept[name])
    if (hasNewText && holderOf(source) === holderOf(kept)) kept = copySettings(source, ['managers'])
    return kept
  }
  const view = Object.create(kept) as object
  for (const name of names) Object.defineProperty(view, name, { get: () => current()[name], enumerable: true })
  return view
}

/**
 * Lets the credential in a copy of options follow a host that renews it in place. It does not follow a wiped key, or an
 * object that is filled in for another holder.
 */
export function followRenewals<Options>(copy: Options, given: Options, name: string): Options {
  const field = Object.getOwnPropertyDescriptor(Object(given), name)
  if (copy !== given && typeof field?.value === 'object') Reflect.set(copy as object, name, follow(field.value))
  return copy
}
