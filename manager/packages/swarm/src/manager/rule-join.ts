import type { ServiceImpl } from '@connectrpc/connect'
import { requireCaller } from '../access.ts'
import type { RuleJoin } from '../gen/leastwise/v1/rule_join_pb.ts'
import { MAX_CSR_BYTES } from '../wire/limits.ts'
import { encodeCertificateAnswer } from './ca-services.ts'
import type { SwarmManager } from './port.ts'
import { validateBytesField } from './recovery.ts'

const validateCsr = (csr: Uint8Array): Uint8Array => validateBytesField(csr, MAX_CSR_BYTES, 'certificate request')

/** Passes joins and renewals with a JWT to the host application, which verifies the JWT. */
export const ruleJoinService = (port: NonNullable<SwarmManager['ruleJoin']>): ServiceImpl<typeof RuleJoin> => ({
  identify: () => ({ clusterId: port.clusterId() }),
  join: async ({ rule, jwt, csr, rejoinSecret = '', formerNodeId = '' }) =>
    encodeCertificateAnswer(await port.join({ rule, jwt, csr: validateCsr(csr), rejoinSecret, formerNodeId })),
  renew: async ({ jwt, csr }, context) =>
    encodeCertificateAnswer(await port.renew({ caller: requireCaller(context), jwt, csr: validateCsr(csr) })),
})
