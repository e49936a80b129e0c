import type { CallOperation, NoFields, StreamOperation } from '../calls/operation.ts'
import type { SecretRotation } from '../secrets/rotation-stage.ts'
import { SEALED_CHANGE_FIELD, type SealedChange } from '../secrets/sealed-value.ts'

// The operations for the steps of `secrets.rotate`. The package `operator` calls them in order.

export const followSecretRotation: StreamOperation<{ readonly secret: string }, SecretRotation | null> = {
  path: 'secret/rotation',
  form: 'stream',
  needs: 'read',
  method: 'secrets.rotate',
  fields: { secret: { kind: 'name' } },
}

interface OfferSecretValueInput extends SealedChange {
  readonly secret: string
  readonly value: string | Uint8Array
  /** The previously offered version, which the new value replaces. */
  readonly replaced?: number
}

export const offerSecretValue: CallOperation<OfferSecretValueInput, { readonly version: number }> = {
  path: 'secret/offer',
  form: 'call',
  needs: 'zone',
  method: 'secrets.rotate',
  fields: {
    secret: { kind: 'name' },
    value: { kind: 'bytes' },
    replaced: { kind: 'integer', optional: true },
    ...SEALED_CHANGE_FIELD,
  },
}

export const switchSecretValue: CallOperation<{ readonly secret: string; readonly version: number }, NoFields> = {
  path: 'secret/switch',
  form: 'call',
  needs: 'zone',
  method: 'secrets.rotate',
  fields: { secret: { kind: 'name' }, version: { kind: 'integer' } },
}
