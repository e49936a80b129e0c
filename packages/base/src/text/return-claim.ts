/** The subject of an expired node's certificate request: its id, its time, and its key links in base64. */
// oxlint-disable-next-line typescript/no-inferrable-types -- an isolated declaration needs the type
export const RETURN_CLAIM: RegExp = /returns ([0-9a-z]{25}) ([0-9]{1,15}) ([A-Za-z0-9+/=]*);/

/** Begins the `nodeId` that `tokens.redeem` returns for such a request. No node id has a hyphen, and `ca.sign` refuses it. */
export const RENEWAL_ID_PREFIX = 'renewal-'
