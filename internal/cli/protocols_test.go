package cli

import _ "trine/tests/protocols"
