import { inspect } from 'node:util'
import { Code, ConnectError } from '@connectrpc/connect'
import { SWARM_ERROR_CODES, SwarmError } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import { toManagerCallError } from '../../packages/swarm/src/wire/call-errors.ts'
import { CODE_TRAILER, toConnectError, wireStatusOf } from '../../packages/swarm/src/wire/status.ts'

const MARK = 'marked-secret-5d1e'

describe('an error that a manager sends', () => {
  it.each([
    'TOKEN_UNKNOWN',
    'TOKEN_EXPIRED',
    'TOKEN_EXHAUSTED',
    'TOKEN_REVOKED',
    'TOKEN_MALFORMED',
    'JOIN_TOKEN_REJECTED',
  ])('sends %s as JOIN_TOKEN_REJECTED, which hides why the token was refused', (code) => {
    expect(wireStatusOf(Object.assign(new Error(MARK), { code }))).toEqual({
      status: Code.InvalidArgument,
      code: 'JOIN_TOKEN_REJECTED',
      message: 'A valid join token is necessary to join this cluster',
    })
  })

  it.each([...SWARM_ERROR_CODES, 'PEER_EVICTED', 'CSR_MALFORMED', 'ENOENT', 'NO_SUCH_CODE'])(
    "does not send the application's error message for the code %s",
    (code) => {
      const sent = toConnectError(Object.assign(new Error(MARK), { code }))
      expect(sent.message + sent.metadata.get(CODE_TRAILER)!).not.toContain(MARK)
    },
  )

  it.each([
    undefined,
    null,
    7,
    'text',
    new Error(MARK),
    { code: 7 },
    Object.assign(new Error(MARK), { code: 'ENOSPC' }),
  ])('sends an error with an unknown code as INTERNAL', (error) => {
    expect(wireStatusOf(error)).toMatchObject({ status: Code.Internal, code: 'INTERNAL' })
    expect(inspect(wireStatusOf(error))).not.toContain(MARK)
  })

  it('does not change an error from the gRPC layer before sending the error', () => {
    const own = new ConnectError('too big', Code.ResourceExhausted)
    expect(toConnectError(own)).toBe(own)
  })
})

const broken = (code: string): Error => Object.assign(new Error('x'), { code })

describe('an error that a node receives', () => {
  const sent = (status: Code, code?: string, message = 'x'): unknown =>
    toManagerCallError(new ConnectError(message, status, code === undefined ? {} : { [CODE_TRAILER]: code }))

  it('keeps the error code that the manager sent', () => {
    for (const code of [
      'JOIN_TOKEN_REJECTED',
      'ROLE_NOT_GRANTED',
      'SESSION_UNKNOWN',
      'REGISTRATION_LIMIT',
      'CALLER_ROLE',
      'NODE_UNKNOWN',
    ])
      expect(sent(Code.Unknown, code)).toMatchObject({ code })
    expect(sent(Code.PermissionDenied, 'PEER_EVICTED')).toMatchObject({ code: 'NODE_EVICTED' })
  })

  it.each([
    ['plain HTTP', new ConnectError('x', Code.Internal, undefined, undefined, broken('ERR_SSL_WRONG_VERSION_NUMBER'))],
    [
      'HTTP/1 over TLS',
      new ConnectError('x', Code.Internal, undefined, undefined, broken('ERR_SSL_TLSV1_ALERT_NO_APPLICATION_PROTOCOL')),
    ],
    ['a web server', new ConnectError('unsupported content type text/html', Code.Unknown)],
    ['a web server without the page', new ConnectError('HTTP 404', Code.Unimplemented)],
  ])('reports that the server is not a manager if the response comes from %s', (_what, error) => {
    expect(toManagerCallError(error)).toMatchObject({
      code: 'MANAGER_REFUSED',
      message: 'the server at this address is not a manager; check address and port',
    })
  })

  it('if the response has no Leastwise error code, the node derives the code from the gRPC status and Docker’s error text', () => {
    expect(sent(Code.InvalidArgument, undefined, 'A valid join token is necessary to join this cluster')).toMatchObject(
      { code: 'JOIN_TOKEN_REJECTED' },
    )
    expect(sent(Code.InvalidArgument)).toMatchObject({ code: 'MANAGER_REFUSED' })
    expect(sent(Code.PermissionDenied)).toMatchObject({ code: 'MANAGER_REFUSED' })
    expect(sent(Code.NotFound)).toMatchObject({ code: 'SESSION_UNKNOWN' })
    expect(sent(Code.Unavailable)).toMatchObject({ code: 'MANAGER_UNREACHABLE' })
    expect(sent(Code.DeadlineExceeded)).toMatchObject({ code: 'MANAGER_UNREACHABLE' })
  })

  it('ignores an error code that the node does not know', () => {
    expect(sent(Code.PermissionDenied, 'WIPE_EVERYTHING')).toMatchObject({ code: 'MANAGER_REFUSED' })
  })

  it.each([
    'SELF_SIGNED_CERT_IN_CHAIN',
    'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
    'ERR_TLS_CERT_ALTNAME_INVALID',
    'CERT_HAS_EXPIRED',
    'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  ])('reports MANAGER_UNTRUSTED for %s', (code) => {
    const cause = Object.assign(new Error('tls'), { code })
    expect(toManagerCallError(new ConnectError('x', Code.Unavailable, undefined, undefined, cause))).toMatchObject({
      code: 'MANAGER_UNTRUSTED',
    })
  })

  it('does not change an error that has a Leastwise error code, and wraps any other error', () => {
    const own = new SwarmError('MESSAGE_MALFORMED', 'x')
    expect(toManagerCallError(own)).toBe(own)
    expect(toManagerCallError(Object.assign(new Error('x'), { code: 'ECONNRESET' }))).toMatchObject({
      code: 'MANAGER_UNREACHABLE',
    })
    expect(toManagerCallError(new Error('x'))).toMatchObject({ code: 'MANAGER_UNREACHABLE' })
  })
})

it('a call that fails inside the manager refers to its status', () => {
  const error = toManagerCallError(toConnectError(Object.assign(new Error(MARK), { code: 'DISK_FULL' })))
  expect(error).toMatchObject({ code: 'MANAGER_REFUSED' })
  expect(error.message).toBe('the manager refused the call; look at its output and its status')
})
