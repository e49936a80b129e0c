// We copy the options of a call, so that an application cannot change them by mistake. But an application may renew a
// certificate or a login inside its own object. This file lets our copy follow such a renewal.

import { X509Certificate } from 'node:crypto'
import { copySettings } from '@leastwise/base/copies/copy-argument.ts'

type Fields = Readonly<Record<string, unknown>>

/** Names the holder of a credential: the subject of its certificate, or else the host and the user of its login. */
function holderOf({ certificateChain, host, username }: Fields): string {
  try {
    return new X509Certificate(certificateChain as string).subject
  } catch {
    return JSON.stringify([host, username])
  }
}

/**
 * Returns a copy whose getters copy again when the application has put a new text for the same holder into its object.
 */
function followingCopyOf(hostValue: unknown): unknown {
  if (Array.isArray(hostValue)) return hostValue.map(followingCopyOf)
  const hostObject = hostValue as Fields
  // A member `managers`, as in the options of `HotTls`, is shared with the application's object, and is not copied.
  let lastCopy = copySettings(hostObject, ['managers'])
  // A value that is not plain data is never copied.
  if (lastCopy === hostObject) return hostValue
  const names = Object.keys(lastCopy)
  const readCurrent = (): Fields => {
    // Only a changed string counts as a renewal. Overwritten bytes and a deleted field do not.
    const hasNewText = names.some((name) => typeof hostObject[name] === 'string' && hostObject[name] !== lastCopy[name])
    if (hasNewText && holderOf(hostObject) === holderOf(lastCopy)) lastCopy = copySettings(hostObject, ['managers'])
    return lastCopy
  }
  // The members that `Object.keys` does not list, such as inherited ones, come from the first copy.
  const followingCopy = Object.create(lastCopy) as object
  for (const name of names)
    Object.defineProperty(followingCopy, name, { get: () => readCurrent()[name], enumerable: true })
  return followingCopy
}

/**
 * Lets the credential in a copy of options follow an application that renews it in place. It does not follow a wiped
 * key, or an object that is filled in for another holder.
 *
 * @param copy - Our copy of `hostOptions`. It is changed in place, and returned.
 * @param name - The option that holds the credential, such as `client`.
 */
export function followRenewals<Options>(copy: Options, hostOptions: Options, name: string): Options {
  // A getter of the application has no `value` here, and is left as it is.
  const field = Object.getOwnPropertyDescriptor(Object(hostOptions), name)
  if (copy !== hostOptions && typeof field?.value === 'object')
    Reflect.set(copy as object, name, followingCopyOf(field.value))
  return copy
}
