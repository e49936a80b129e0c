# Proposes updates each week. CI refuses a dependency that does not support the oldest promised version of Node.
version: 2
updates:
  - package-ecosystem: npm
    directory: /
    schedule:
      interval: weekly
    # A compromised version is usually withdrawn within days.
    cooldown:
      default-days: 7
    versioning-strategy: increase
    groups:
      runtime:
        dependency-type: production
        update-types: [minor, patch]
      development:
        dependency-type: development
        update-types: [minor, patch]
    ignore:
      # The types must be those of the oldest promised version of Node.
      - dependency-name: "@types/node"
        update-types: ["version-update:semver-major"]
      # TypeDoc and our generators need the API of version 6.
      - dependency-name: typescript
        update-types: ["version-update:semver-major"]
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
