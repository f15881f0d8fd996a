package cli

import _ "trine/tests/support/protocols"
