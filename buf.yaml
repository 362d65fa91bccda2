# Lint and compatibility of the protocol: `buf lint`, `scripts/lint/lint-protocol.sh breaking`. Both run offline.
version: v2
modules:
  - path: proto
lint:
  use: [STANDARD, COMMENT_RPC, COMMENT_MESSAGE, COMMENT_SERVICE, COMMENT_ENUM]
  # The HTTP rules' own language, as Google publishes it.
  ignore: [proto/google]
breaking:
  use: [FILE]
  # New options for the code of other languages break nothing that is released.
  except: [FILE_SAME_GO_PACKAGE, FILE_SAME_JAVA_PACKAGE, FILE_SAME_JAVA_MULTIPLE_FILES, FILE_SAME_JAVA_OUTER_CLASSNAME]
