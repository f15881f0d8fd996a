package convert

import _ "trine/tests/support/protocols"
