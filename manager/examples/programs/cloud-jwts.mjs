// Pass the result of one of these functions to `openAgent` or `openNode`, as `join.jwt`.
// On a machine of GCE or Azure, `metadata` is 'http://169.254.169.254'.
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'

export const aws = (pathOfCli) => async (audience) => {
  const words = 'sts get-web-identity-token --signing-algorithm RS256 --output json --audience'.split(' ')
  const { stdout } = await promisify(execFile)(pathOfCli, [...words, audience])
  return JSON.parse(stdout).WebIdentityToken
}

export const gce = (metadata) => (audience) => {
  const url = `${metadata}/computeMetadata/v1/instance/service-accounts/default/identity?format=full&audience=${audience}`
  return fetch(url, { headers: { 'Metadata-Flavor': 'Google' } })
}

export const azure = (metadata, tenant) => (audience) => {
  const resource = `api://${tenant}/${audience.replace(':', '-')}`
  const url = `${metadata}/metadata/identity/oauth2/token?api-version=2018-02-01&resource=${resource}`
  return fetch(url, { headers: { Metadata: 'true' } })
}
