package management

import _ "trine/tests/support/protocols"
