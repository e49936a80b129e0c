// A zone is one DNS label, so that every TLS library can enforce zones through name constraints.
const ZONE = /^[a-z](?:[0-9a-z-]{0,38}[0-9a-z])?$/u

export const isZoneName = (text: string): boolean => ZONE.test(text)
