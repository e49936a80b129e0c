path "transit/encrypt/shop-kek"        { capabilities = ["update"] }
path "transit/decrypt/shop-kek"        { capabilities = ["update"] }
path "transit/keys/shop-root"          { capabilities = ["read"] }
path "transit/sign/shop-root/sha2-256" { capabilities = ["update"] }
