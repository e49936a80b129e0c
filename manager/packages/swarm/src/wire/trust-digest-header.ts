/**
 * The request header of `CA/GetRootCACertificate` in which a Leastwise node sends the digest from its join token, in
 * lower-case hexadecimal. Root certificates and their digest are public, so the header does not authenticate the
 * caller. Stock Docker engines do not send it, and Docker's managers do not read it.
 */
export const TRUST_DIGEST_HEADER = 'leastwise-trust-digest'
